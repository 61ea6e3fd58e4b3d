"""Users and their ACLs."""

SHOP = ("shop", "secret")


def grant(node, operation, resource_type, name=None, user="shop", **more):
    acl = {"principal": f"User:{user}", "operation": operation, "resource_type": resource_type, "name": name}
    node.call("POST", "acls", acl | more)


def user_with(node, name, *rights):
    node.call("PUT", f"users/{name}", {"password": "secret"})
    for operation, kind, resource in rights:
        node.call("POST", "acls", {"principal": f"User:{name}", "operation": operation, "resource_type": kind, "name": resource})
    return name, "secret"

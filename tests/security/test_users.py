"""Which users can be created and deleted."""

from pathlib import Path
from urllib.parse import quote

from tests.harness.clusters import cluster
from tests.harness.nodes import ADMIN


def test_last_administrator_stays_and_each_new_user_can_log_in(tmp_path: Path) -> None:
    with cluster(tmp_path, logins=True) as [node]:
        password = tmp_path / "password"
        admin = ["--security=sasl_plaintext", f"--user={ADMIN[0]}", f"--password-file={password}"]
        for name in ["a:b", " a", "a\u00a0", "\ufeffa", "a\tb", "*"]:
            assert node.failure("PUT", f"users/{quote(name)}", {"password": "p"})[0] == 422, name
        for name in ["Jörg 山田", "a/b?c%d#e", "a=b,c"]:
            node.call("PUT", f"users/{quote(name, safe='')}", {"password": "p"})
            assert node.get("session", login=(name, "p"))["principal"] == f"User:{name}"
        node.run("user", "create", "a:b", "--new-password-file", password, *admin)
        node.call("PUT", "users/a:b", {"password": "p"})
        node.call("DELETE", "users/a:b")

        assert node.failure("DELETE", "users/admin") == (422, "policy_violation")
        assert "last administrator" in node.run("user", "delete", "admin", "--yes", *admin, status=1).stderr
        node.run("acl", "create", "--principal", "next", "--operation", "alter", "--cluster", *admin)
        assert node.failure("DELETE", "users/admin")[1] == "policy_violation"
        node.call("PUT", "users/next", {"password": "p"})
        # The deletion can end the login before its response.
        node.send("DELETE", "/v1/users/admin")
        assert node.failure("GET", "users")[0] == 401
        assert node.failure("DELETE", "users/next", login=("next", "p"), delete_acls="false")[1] == "policy_violation"
        response = node.send("DELETE", "/v1/users/next", login=("next", "p"), delete_acls="true")
        assert "another administrator" in response.data["detail"]

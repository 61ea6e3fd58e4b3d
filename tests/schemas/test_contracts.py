"""Metadata, rules, aliases and the other settings of subjects, as Confluent's clients expect them."""

import pytest

from tests.harness.clusters import cluster
from tests.harness.registry import Registry, body, record, reference


@pytest.fixture
def registry(node):
    return Registry(node)


def rules(*names, **more):
    return {"domainRules": [{"name": name, "kind": "TRANSFORM", "type": "CEL_FIELD", **more} for name in names]}


def properties(**members):
    return {"properties": members}


def latest(registry, subject):
    found = registry.get(f"subjects/{subject}/versions/latest")
    return found["version"], found.get("metadata"), found.get("ruleSet")


def test_rules_and_metadata_stay_until_they_are_replaced(registry):
    owner = properties(owner="billing")
    first = registry.register("cards", "int", metadata=owner, ruleSet=rules("mask"))
    as_java_sends = rules("mask", disabled=False) | {"migrationRules": []}
    assert registry.register("cards", "int") == registry.register("cards", "int", ruleSet=as_java_sends) == first
    assert registry.call("POST", "subjects/cards", body("int"))["id"] == first
    registry.register("cards", "long")
    assert latest(registry, "cards") == (2, owner, rules("mask"))
    for version, rule_set in [(3, {}), (3, {}), (4, rules("mask"))]:
        assert registry.call("POST", "subjects/cards/versions", {"ruleSet": rule_set})["schema"] == '"long"'
        assert latest(registry, "cards") == (version, owner, rule_set or None)
    registry.register("cards", "double", metadata=properties(owner="other"))
    assert registry.register("cards", "int") == first
    assert "domainRules must be" in registry.rejection("cards", "double", ruleSet=rules("mask", mode="WRITEE"))[1]
    assert registry.error("POST", "subjects/no-cards/versions", {"metadata": owner}) == 42201


def test_own_values_replace_defaults_and_overrides_replace_both(registry):
    config = {
        "defaultMetadata": properties(a="default", b="default"),
        "overrideMetadata": properties(c="override"),
        "defaultRuleSet": rules("a", "b", doc="default"),
        "overrideRuleSet": rules("c", doc="override"),
    }
    assert registry.call("PUT", "config/layers", config) == config
    assert registry.get("config/layers") == config | {"compatibilityLevel": "BACKWARD"}
    first = registry.register("layers", "int", metadata=properties(b="own", c="own"), ruleSet=rules("c", "b", doc="own"))
    _, metadata, rule_set = latest(registry, "layers")
    assert metadata == properties(a="default", b="own", c="override")
    assert [(rule["name"], rule["doc"]) for rule in rule_set["domainRules"]] == list(metadata["properties"].items())
    assert registry.register("layers", "int") == first
    registry.call("PUT", "config/layers", dict.fromkeys(config))
    assert registry.error("GET", "config/layers") == 40408


def test_the_version_property_follows_the_version_and_adds_none(registry):
    first = registry.register("numbered", "int", metadata={"properties": {"confluent:version": "1"}})
    registry.register("numbered", "long")
    assert registry.register("numbered", "int") == first
    assert latest(registry, "numbered")[:2] == (2, {"properties": {"confluent:version": "2"}})


def test_versions_are_compared_within_their_group_and_found_by_metadata(registry):
    registry.call("PUT", "config/majors", {"compatibilityGroup": "major"})
    for schema, major in [("int", "1"), ("string", "2"), ("long", "1")]:
        registry.register("majors", schema, metadata=properties(major=major))
    assert registry.rejection("majors", "double", metadata=properties(major="2"))[0] == 409
    assert [registry.get("subjects/majors/metadata", key="major", value=major)["version"] for major in "12"] == [3, 2]
    assert registry.error("GET", "subjects/majors/metadata", key="major", value="3") == 40403


def test_what_is_not_implemented_is_rejected_by_name(registry):
    for name, value in [
        ("validateFields", True),
        ("compatibilty", "NONE"),
        ("defaultRuleSet", {"domainrules": []}),
        ("alias", 1),
    ]:
        response = registry.send("PUT", "config/strict", {"compatibility": "NONE", name: value})
        assert response.status == 422 and name in response.data["message"]
    assert registry.error("GET", "config/strict") == 40408
    assert "schemaTagsToAdd" in registry.rejection("strict", "int", schemaTagsToAdd=[{}])[1]


def test_a_schema_that_java_cannot_use_is_rejected_unless_it_is_stored(registry):
    schema = record(("a", "string", {"default": None}))
    assert "the default of R.a is null" in registry.rejection("defect", schema)[1]
    registry.call("PUT", "config/defect", {"validateNewSchemas": False})
    first = registry.register("defect", schema)
    registry.call("DELETE", "config/defect")
    assert registry.register("defect", schema) == registry.register("same-defect", schema) == first


def test_an_avro_schema_with_references_is_found_in_one_piece(registry):
    city = record(("name", "string"), name="City", namespace="map")
    registry.register("map.City", city)
    registry.register("map.Place", record(("city", "City"), name="map.Place"), references=[reference("map.City")])
    first = registry.register("trip", record(("to", "map.Place"), ("via", "map.City")), references=[reference("map.Place")])
    inlined = record(("to", record(("city", city), name="map.Place")), ("via", "map.City"))
    assert registry.call("POST", "subjects/trip", body(inlined))["id"] == registry.register("trip", inlined) == first
    city["doc"] = "another"
    assert registry.error("POST", "subjects/trip", body(inlined)) == 40403


def test_an_alias_serves_and_validates_as_its_target_and_needs_the_right_on_both(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        admin, shop = Registry(node), Registry(node, ("shop", "secret"))
        node.call("PUT", "users/shop", {"password": "secret"})
        node.call("POST", "acls", {"principal": "User:shop", "operation": "all", "resource_type": "topic", "name": "open"})
        assert shop.error("PUT", "config/open-value", {"alias": "hidden"}) == 40301
        admin.call("PUT", "config/open-value", {"alias": "hidden"})
        first = admin.register("open-value", "null")
        assert admin.get("subjects") == ["hidden"] and admin.get("subjects/open-value/versions/1")["id"] == first
        assert shop.error("GET", "subjects/open-value/versions/1") == shop.rejection("open-value", "int")[0] == 40301
        path = node.create("open", configs={"schema.validation": "value"})
        node.call("POST", path, first.to_bytes(5, "big"))
        assert admin.get("v1/metadata/id")["scope"]["clusters"]["kafka-cluster"] == node.get("cluster")["cluster_id"]

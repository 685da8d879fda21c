"""Every route admits exactly the user tags that the manual names."""

import re
import unittest

from test_openapi import OPERATIONS, call, fill

ADMINISTRATOR = {"administrator"}
MONITORING = {"monitoring", *ADMINISTRATOR}
POLICYMAKER = {"policymaker", *ADMINISTRATOR}
MANAGEMENT = {"management", *MONITORING, *POLICYMAKER}
ANYONE = {"impersonator", *MANAGEMENT}

ALL = ".*"
# Methods, paths and tags, from security.md, http-api.md, management-api.md, monitoring.md and
# quotas.md. The first match applies. A path lacks /api/, tanda/ and a leading virtual host.
RULES = [
    (ALL, "health$|upgrade|whoami", ANYONE),
    ("get|delete", "session", ANYONE),
    (ALL, "backup|compaction|keys|users|definitions|config|(topic-)?permissions", ADMINISTRATOR),
    (ALL, ".*/(import|restore)", ADMINISTRATOR),
    ("get", "cluster-name|vhost-limits|quotas", MANAGEMENT),
    ("get", "nodes?|history|throttles|cluster|/metrics|feature-flags|auth", MONITORING),
    ("get", "throttle-limits", MONITORING | POLICYMAKER),
    ("put|post", "throttles", POLICYMAKER),
    ("put|delete", "tenants/{key}/pause", POLICYMAKER),
    ("get", "(user|key)-limits", MONITORING),
    ("get", "vhosts|(operator-)?policies|parameters", MANAGEMENT),
    (ALL, "policies|global-parameters", POLICYMAKER),
    (ALL, "vhosts|operator-policies|parameters|cluster|feature-flags|auth", ADMINISTRATOR),
    (ALL, "(vhost|user|key)-limits|quotas", ADMINISTRATOR),
    ("get", "connection-losses", ADMINISTRATOR),
    ("delete", "connections/username", ADMINISTRATOR),
    (ALL, "queues|exchanges|bindings|store|connections|channels|consumers|reports", MANAGEMENT),
    ("get", "overview|attention|access|queue-settings|extensions|deprecated-features", MANAGEMENT),
    ("get", "health/checks|healthchecks|aliveness-test|version|tenants", MANAGEMENT),
    ("get", "running|events", MANAGEMENT),
    ("put", "applications", MANAGEMENT),
    ("post", "session|scripts/check", MANAGEMENT),
]


def documented_tags(method: str, path: str) -> set[str]:
    path = re.sub(r"^/api/(tanda/)?(vhosts/{\w+}/)?", "", path)
    for methods, paths, tags in RULES:
        if re.fullmatch(methods, method) and re.match(rf"({paths})\b", path):
            return tags
    raise AssertionError("the route has no rule")


def value_of(before: str, name: str) -> str:
    """Names the users' virtual host, and otherwise objects that do not exist."""
    if name == "vhost" or before in ("vhosts", "{kind}"):
        return "own"
    return {"kind": "vhost", "component": "operator_policy"}.get(name, "1")


class Tags(unittest.TestCase):
    def test_every_route_admits_its_tags(self) -> None:
        everything = {"configure": ".*", "write": ".*", "read": ".*"}
        call("put", "/api/vhosts/own").raise_for_status()
        for tag in ANYONE:
            call("put", f"/api/users/{tag}", {"password": "pw", "tags": tag}).raise_for_status()
            for vhost in ("own", "%2F"):
                call("put", f"/api/permissions/{vhost}/{tag}", everything).raise_for_status()
        last = ("delete", "/api/vhosts/{name}")
        for method, path in sorted(OPERATIONS, key=lambda it: it == last):
            with self.subTest(f"{method} {path}"):
                url, body = fill(path, value_of), {"value": {}}
                admitted = {
                    it for it in ANYONE if call(method, url, body, (it, "pw")).status_code != 403
                }
                self.assertEqual(admitted, documented_tags(method, path))

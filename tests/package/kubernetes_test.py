"""The example for Kubernetes fits the schema of its API.

The models of Kubernetes' own Python client are generated from that schema. They have the name and the type of
each field, and refuse to be made without the required ones.
"""

import re
import unittest
from pathlib import Path
from typing import Any, Dict

import yaml
from kubernetes import client

EXAMPLE = Path(__file__).parents[2] / "utils/container/kubernetes.yaml"
GROUPS = {"Service": "v1", "StatefulSet": "apps/v1", "PodDisruptionBudget": "policy/v1", "Job": "batch/v1"}
PLAIN = {"str": (str,), "int": (int,), "bool": (bool,), "object": (int, str)}


def check(value: Any, kind: str, path: str) -> None:
    """Raises ValueError unless the value is of that kind."""
    container = re.fullmatch(r"list\[(?P<element>.*)\]|dict\(str, (?P<value>.*)\)", kind)
    if type(value) not in PLAIN.get(kind, (list,) if kind.startswith("list") else (dict,)):
        raise ValueError(f"{path} is no {kind}")
    if container:
        for key, part in enumerate(value) if container["element"] else value.items():
            check(part, container["element"] or container["value"], f"{path}[{key}]")
    elif kind not in PLAIN:
        model = getattr(client, kind)
        attributes = {field: attribute for attribute, field in model.attribute_map.items()}
        for field, part in value.items():
            if field not in attributes:
                raise ValueError(f"{path} has no field {field}")
            check(part, model.openapi_types[attributes[field]], f"{path}.{field}")
        model(**{attributes[field]: part for field, part in value.items()})


def objects(text: str) -> Dict[str, Any]:
    """The objects by "kind/name", each checked against the schema."""
    found = {f"{item['kind']}/{item['metadata']['name']}": item for item in yaml.safe_load_all(text)}
    for name, item in found.items():
        check(item, f"V1{item['kind']}", name)
    return found


class KubernetesTest(unittest.TestCase):
    text = EXAMPLE.read_text(encoding="utf-8")

    def test_the_example_fits_the_schema(self) -> None:
        self.assertEqual({item["kind"]: item["apiVersion"] for item in objects(self.text).values()}, GROUPS)

    def test_the_service_for_plain_clients_leads_to_the_standalone_port_of_ready_pods(self) -> None:
        found = objects(self.text)
        service, pod = found["Service/tarn-standalone"]["spec"], found["StatefulSet/tarn"]["spec"]["template"]
        container = pod["spec"]["containers"][0]
        ports = {port["name"]: str(port["containerPort"]) for port in container["ports"]}
        self.assertEqual(ports[service["ports"][0]["targetPort"]],
                         container["args"][container["args"].index("--cluster-standalone-port") + 1])
        self.assertEqual(service["selector"], pod["metadata"]["labels"])
        self.assertNotIn("publishNotReadyAddresses", service)

    def test_the_cluster_can_form_while_no_pod_is_ready(self) -> None:
        found = objects(self.text)
        pods = found["StatefulSet/tarn"]["spec"]
        self.assertEqual(pods["podManagementPolicy"], "Parallel")
        self.assertTrue(found[f"Service/{pods['serviceName']}"]["spec"]["publishNotReadyAddresses"])
        self.assertEqual(pods["template"]["spec"]["containers"][0]["livenessProbe"]["httpGet"]["path"], "/health/alive")

    def test_sentinel_clients_get_only_ready_pods(self) -> None:
        service = objects(self.text)["Service/tarn-sentinel"]["spec"]
        self.assertEqual([port["port"] for port in service["ports"]], [26379])
        self.assertNotIn("publishNotReadyAddresses", service)

    def test_mistakes_do_not_fit(self) -> None:
        for right, wrong in (("mountPath", "mountpath"), ('"yes"', "yes"), ("  serviceName: tarn\n", "")):
            with self.assertRaises(ValueError):
                objects(self.text.replace(right, wrong))

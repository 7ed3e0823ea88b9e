"""Trees as YAML, and Secrets without their values."""

import pytest
import yaml

from server.objects.hiding import without_secrets
from server.objects.served import as_served
from server.objects.trees import tree_of
from server.objects.yaml_text import as_yaml
from tests.support.stored_objects import corpus


def test_yaml_looks_like_that_of_kubectl():
    tree = {"b": ["10.0.0.1", "two\nlines\n", "größer"], "a": {"n": 1, "none": None, "empty": {}}}
    assert as_yaml(tree) == (
        'a:\n  empty: {}\n  "n": 1\n  none: null\nb:\n- 10.0.0.1\n- |\n  two\n  lines\n- größer\n'
    )


@pytest.mark.parametrize("text", ["", "y", "Off", "~", "1e3", "0o7", "1_0", "1:30", "2026-01-02"])
def test_text_that_some_reader_takes_for_another_type_is_quoted(text):
    assert as_yaml([text]) == f'- "{text}"\n'


@pytest.mark.parametrize(
    "text",
    ["\x1b[2J", "a\u202eb", "a\u2028b", "\x85", "a\r\n", "\n---\nb: 1", " a\n\n", "a\n...\n", "\0"],
)
def test_any_text_is_read_back_and_is_printable(text):
    for node in (text, {text: [text]}):
        written = as_yaml(node)
        assert written.replace("\n", "").isprintable()
        assert list(yaml.safe_load_all(f"---\n{written}---\n{written}")) == [node, node]


def test_a_secret_keeps_its_names_and_loses_its_values():
    secret = tree_of(corpus()["/registry/secrets/shop/login"].value)
    assert ("hunter2" in as_yaml(secret), "aHVudGVyMg" in as_yaml(secret)) == (True, True)
    notes = {"kubectl.kubernetes.io/last-applied-configuration": "(hidden)"}
    assert without_secrets(secret) == secret | {
        "data": {"password": "(hidden)"},
        "metadata": secret["metadata"] | {"annotations": notes},
    }


def test_unknown_fields_of_a_secret_and_copies_by_other_tools_are_hidden():
    notes = {
        "kapp.k14s.io/original": '{"data": 1}',
        "banzaicloud.com/last-applied": "eyJkYXRhIjogMX0=",
        "kubernetes.io/change-cause": "kubectl create secret generic a --from-literal=pin=1",
        "meta.helm.sh/release-name": "shop",
    }
    shown = dict.fromkeys(notes, "(hidden)") | {"meta.helm.sh/release-name": "shop"}
    assert without_secrets({"kind": "Secret", "9": "x", "metadata": {"annotations": notes}}) == {
        "kind": "Secret",
        "9": "(hidden)",
        "metadata": {"annotations": shown},
    }
    assert without_secrets({"kind": "ConfigMap", "data": 1}) == {"kind": "ConfigMap", "data": 1}


def test_a_crd_is_printed_as_v1_with_the_schema_in_each_version():
    schema, hook = {"openAPIV3Schema": {"type": "object"}}, {"url": "https://a"}
    spec = {
        "version": "a",
        "versions": [
            {"name": "a"},
            {"name": "b", "additionalPrinterColumns": [{"JSONPath": ".x"}]},
        ],
        "validation": schema,
        "preserveUnknownFields": False,
        "conversion": {"strategy": "Webhook", "webhookClientConfig": hook},
    }
    text = as_yaml(as_served({"apiVersion": "apiextensions.k8s.io/v1beta1", "spec": spec}))
    assert text.count("openAPIV3Schema") == 2
    assert yaml.safe_load(text) == {
        "apiVersion": "apiextensions.k8s.io/v1",
        "spec": {
            "versions": [
                {"name": "a", "schema": schema},
                {"name": "b", "schema": schema, "additionalPrinterColumns": [{"jsonPath": ".x"}]},
            ],
            "conversion": {"strategy": "Webhook", "webhook": {"clientConfig": hook}},
        },
    }

"""Support code of the SDK conformance suite."""

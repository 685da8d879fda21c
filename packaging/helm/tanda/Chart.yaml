apiVersion: v2
name: tanda
description: A cluster of the Tanda message broker
type: application
version: 0.2.0
appVersion: "0.2.0"
kubeVersion: ">=1.25.0-0"

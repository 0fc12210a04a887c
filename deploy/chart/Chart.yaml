apiVersion: v2
name: vlog-dr
description: Continuous backup of a Restate cluster or a native virtual log
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.27.0-0"

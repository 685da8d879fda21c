#!/bin/sh
# Lints the chart, and checks what a safe rollout depends on.
set -eu
chart=$(dirname "$0")/tanda

render() {
    helm template tanda "$chart" -s "templates/$1.yaml" --set "image.repository=tanda,$2"
}

pod_template() {
    render statefulset "replicas=$1" | sed -n '/^  template:/,$p'
}

fail() {
    echo "$chart: $1" >&2
    exit 1
}

helm lint --strict --quiet "$chart" --set image.repository=tanda
[ "$(pod_template 3)" = "$(pod_template 9)" ] || fail "the pod template depends on replicas"
pod_template 3 | grep -q -e --wait-to-stop || fail "a pod stops without waiting for the others"
render services service.type=LoadBalancer | grep -q 'sessionAffinity: None' ||
    fail "a LoadBalancer has session affinity"

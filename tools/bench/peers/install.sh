#!/usr/bin/env bash
# Installs the programs of `make bench-peers` into the given directory. It needs no root, and
# starts no service.
set -euo pipefail

RABBITMQ=4.2.5
REDIS=8.8.0
NATS=2.15.3

for tool in micromamba go mvn java; do
    if ! command -v "$tool" >/dev/null; then
        echo "$tool is not on the PATH; the comparison needs micromamba, Go, Maven and Java" >&2
        exit 1
    fi
done

mkdir -p "$1/bin"
dir=$(cd "$1" && pwd)
rm -rf "$dir/conda" "$dir/jars"

micromamba create -q -y -p "$dir/conda" -c conda-forge "rabbitmq-server=$RABBITMQ" "redis-server=$REDIS"
GOBIN=$dir/bin go install "github.com/nats-io/nats-server/v2@v$NATS"
mvn -q -B -f "$(dirname "$0")/pom.xml" dependency:copy-dependencies -DoutputDirectory="$dir/jars"

cat >"$dir/bin/perf-test" <<'END'
#!/bin/sh
exec java -cp "$(dirname "$0")/../jars/*" com.rabbitmq.perf.PerfTest "$@"
END
chmod +x "$dir/bin/perf-test"

#!/bin/sh
# Bundles the Worker of a released commit, for tests in which it runs beside the present one: make.sh <commit> [replicated|client]
# With the second argument it bundles the library of replicated objects and state machines, or the client, instead.
set -eu
cd "$(dirname "$0")/../.."
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
git archive "$1" src | tar -x -C "$folder"
ln -s "$PWD/node_modules" "$folder/node_modules"
if [ "${2:-}" = replicated ]; then
  names=$(grep -ow -E 'Replicated|replicas|replicate|movable|ReplicatedObject|raftGroup|exactlyOnce|allTables|digestTables' "$folder/src/index.ts" | sort -u | tr '\n' ,)
  echo "export { $names } from './index.ts';" > "$folder/src/worker.ts"
elif [ "${2:-}" = client ]; then
  echo "export * from './client/index.ts';" > "$folder/src/worker.ts"
fi
node_modules/.bin/esbuild "$folder/src/worker.ts" --bundle --minify --format=esm --target=es2024 --log-level=error \
  --conditions=workerd,worker,browser '--external:cloudflare:*' --outfile="$folder/worker.js"
node -e 'const { readFileSync, writeFileSync } = require("node:fs");
  writeFileSync(process.argv[2], require("node:zlib").brotliCompressSync(readFileSync(process.argv[1])));' \
  "$folder/worker.js" "test/releases/$1${2:+-$2}.js.br"

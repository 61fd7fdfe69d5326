# $1 is the folder of the release.
exits() { want=$1 got=0; shift; "$@" >output || got=$?; [ $got = "$want" ]; }
fields() { file=$1; shift; for field; do grep -q "\"$field\":" "$file"; done; }

exits 0 redlock run --key counted -- sh -c '[ $REDLOCK_KEY = counted ] && [ $REDLOCK_TOKEN -gt 8000000000000000 ]'
exits 3 redlock run --key job --wait forever -- sh -c 'exit 3'
exits 64 redlock run -- true
exits 75 redlock run --key held --ttl 1m --wait 0 -- true
exits 0 redlock status held --json
fields output key state quorum summary masters node holder left_ms counter
exits 1 redlock doctor --json
fields output verdict findings code severity
exits 0 redlock run --key tick --min-hold 1m --owner billing -- true
exits 0 redlock status tick
grep -q billing output
exits 69 redlock run --key job --rejoin-delay 1h --wait 0 -- true
exits 3 redlock lead --key leader -- sh -c 'exit 3'

exits 0 chaos merge "$1/search.json" --out merged.json
fields merged.json plan faults
exits 0 chaos report "$1/search.json" --html report.html
exits 0 chaos replay --from "$1/search.json" --scheme redlock --fault client-pause --guard no-guard

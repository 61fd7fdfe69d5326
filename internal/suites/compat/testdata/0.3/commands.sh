# $1 is the folder of the release.
exits() { want=$1 got=0; shift; "$@" >output || got=$?; [ $got = "$want" ]; }
fields() { file=$1; shift; for field; do grep -q "\"$field\":" "$file"; done; }

exits 0 redlock run --key counted -- sh -c '[ $REDLOCK_TOKEN -gt 8000000000000000 ]'
exits 0 redlock run --key pool --slots 2 -- sh -c '[ $REDLOCK_SLOT = 1 ] && [ $REDLOCK_TOKEN -gt 8000000000000000 ]'
exits 0 redlock run --key catalog --shared -- sh -c '[ $REDLOCK_TOKEN = 8000000000000000 ]'
exits 75 redlock run --key catalog --wait 0 -- true
exits 0 redlock run --key pool --skip-if-held -- false
exits 64 redlock run --key catalog --shared --slots 2 -- true
exits 0 redlock status catalog --json
fields output key state quorum summary masters token readers
exits 0 redlock list --json
fields output locks complete summary

exits 0 chaos merge "$1/search.json" --out merged.json
fields merged.json plan faults
exits 0 chaos report "$1/search.json" --html report.html
exits 0 chaos replay --from "$1/search.json" --scheme redlock-shared --fault client-pause --guard no-guard

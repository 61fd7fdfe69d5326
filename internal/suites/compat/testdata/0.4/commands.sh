# $1 is the folder of the release.
exits() { want=$1 got=0; shift; "$@" >output || got=$?; [ $got = "$want" ]; }
fields() { file=$1; shift; for field; do grep -q "\"$field\":" "$file"; done; }

exits 0 redlock status daily --json
fields output key state holder left_ms waiters quorum summary masters node counter token holders kind finished
exits 0 redlock run --key daily --skip-if-held -- false
exits 75 redlock run --key daily --skip-if-held --stuck-after 1m -- true
exits 0 redlock revoke daily --finished
exits 0 redlock run --key daily -- sh -c '[ $REDLOCK_TOKEN -gt 8000000000000000 ]'
exits 0 redlock status stuck --json
fields output revoked
exits 75 redlock revoke stuck --wait 0
exits 75 redlock revoke catalog --finished
exits 0 redlock run --key catalog --shared -- sh -c '[ $REDLOCK_TOKEN = 8000000000000000 ]'
exits 65 redlock revoke foreign
exits 0 redlock revoke unused

exits 64 redlock read report.csv
exits 80 env REDLOCK_TOKEN=7999999999999999 redlock read report.csv
exits 80 redlock run --key behind -- sh -ec 'echo stale | redlock write report.csv'
exits 0 redlock run --key daily -- sh -ec 'old=$(redlock read report.csv); echo "$old, new" | redlock write report.csv'
[ "$(cat report.csv)" = "old, new" ]
[ -z "$(find .report.csv.fence -name '*.draft-*')" ]
exits 0 redlock run --key daily -- sh -ec 'echo draft > draft.$$ && redlock write report.csv < draft.$$'
[ "$(cat report.csv)" = draft ]
exits 0 redlock run --key daily -- sh -ec 'true | redlock write report.csv'
[ ! -s report.csv ]
exits 66 redlock run --key daily -- redlock read missing

exits 0 chaos merge "$1/search.json" --out merged.json
fields merged.json plan faults
exits 0 chaos replay --from "$1/search.json" --scheme redlock-six --fault client-pause --guard no-guard

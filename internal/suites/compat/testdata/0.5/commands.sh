# $1 is the folder of the release.
exits() { want=$1 got=0; shift; "$@" >output || got=$?; [ $got = "$want" ]; }
fields() { file=$1; shift; for field; do grep -q "\"$field\":" "$file"; done; }

exits 0 redlock status noted --json
fields output key state holder left_ms waiters quorum summary masters node counter token holders kind
grep -Eq '"token": ?8000000000000000' output
exits 0 redlock list --json
fields output locks complete summary
exits 75 redlock run --key pool --slots 2 --wait 0 -- true
exits 0 redlock run --key catalog --shared -- sh -c '[ $REDLOCK_SHARED = 1 ] && [ $REDLOCK_TOKEN = 8000000000000000 ]'
exits 75 redlock run --key daily --skip-if-held --stuck-after 1m -- true
exits 75 redlock revoke stuck --wait 0
exits 0 redlock revoke stuck --dead-at-my-risk
exits 0 redlock run --key stuck --wait 0 -- true
exits 0 redlock revoke noted --token 8000000000000000 --dead-at-my-risk
exits 0 redlock run --key noted --wait 0 -- sh -c '[ $REDLOCK_TOKEN -gt 8000000000000001 ]'

exits 80 redlock run --key behind -- redlock write report.csv -- echo stale
exits 3 redlock run --key noted -- redlock write report.csv -- sh -c 'echo half; exit 3'
[ "$(cat report.csv)" = old ]
exits 0 redlock run --key noted -- redlock write report.csv -- sh -ec 'old=$(redlock read report.csv); echo "$old, new"'
[ "$(cat report.csv)" = "old, new" ]

exits 0 chaos odds --preset cron --data no --go-on yes --cost 50
exits 0 chaos merge "$1/search.json" --out merged.json
fields merged.json plan faults
exits 0 chaos replay --from "$1/search.json" --scheme redlock --fault client-pause --guard no-guard
grep -q '=> breaks' output
exits 0 chaos report "$1/results.json"
exits 0 chaos report "$1/results.json" --html report.html

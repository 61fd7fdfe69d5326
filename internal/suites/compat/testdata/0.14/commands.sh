# $1 is the folder of the release.
exits() { want=$1 got=0; shift; "$@" >output || got=$?; [ $got = "$want" ]; }

exits 0 redlock status noted --json
grep -Eq '"token": ?8000000000000000' output
exits 75 redlock run --key pool --slots 2 --wait 0 -- true
exits 75 redlock run --key catalog --wait 0 -- true
exits 0 redlock run --key catalog --shared -- sh -c '[ $REDLOCK_TOKEN = 8000000000000000 ]'
exits 0 redlock run --key daily --skip-if-held -- false

group="redis://$SENTINEL?master_name=main"
exits 1 redlock doctor --masters "$group" --json
grep -Eq '"code": ?"failover"' output
grep -q '"sentinels"' output
exits 75 redlock run --masters "$group" --key noted --wait 0 -- true
exits 0 redlock revoke noted --token 8000000000000000 --dead-at-my-risk
exits 0 redlock run --masters "$group" --key noted -- sh -c '[ $REDLOCK_TOKEN -gt 8000000000000000 ]'

exits 80 redlock run --key behind -- redlock read report.csv
exits 0 redlock run --key noted -- redlock read report.csv
[ "$(cat output)" = old ]

exits 0 chaos replay --from "$1/search.json" --scheme redlock --fault client-pause --guard no-guard
grep -q '=> breaks' output
exits 3 chaos report "$1/results.json" # the page needs a complete run
exits 0 chaos report "$1/results.json" --html report.html
exits 0 chaos merge "$1/search.json" --out merged.json

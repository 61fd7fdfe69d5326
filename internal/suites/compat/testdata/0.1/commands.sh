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
fields output verdict summary quorum masters node reachable version run_id role maxmemory_policy appendonly appendfsync \
	clock_offset_ms round_trip_ms uptime_s findings severity text advice
exits 78 redlock run --key job --node "${REDLOCK_NODES%%,*}/1" --node "$(echo "${REDLOCK_NODES%%,*}" | sed s/127.0.0.1/localhost/)" -- true
exits 79 redlock run --key long --ttl 500ms --limit 500ms -- sleep 60
exits 126 redlock run --key job -- ./output
exits 127 redlock run --key job -- ./missing
exits 69 redlock run --strict --key strict --wait 0 -- true
exits 0 redlock init --first --longest-ttl 10ms
exits 0 redlock run --strict --key strict -- sh -c '[ $REDLOCK_TOKEN -gt 8100000000000000 ]'

# A stored shard and a new one have the same four cells.
exits 0 chaos search --scheme redlock --fault client-pause --guard none --schedules 20 --shard 1/2 --out new.json
fields new.json meta cells world scheme fault guard workload runs overlaps corruptions refusals reached available expected verdict seed replay
fields new-stories.json title events steps injected replay
exits 0 chaos merge "$1/search.json" new.json --out merged.json
[ "$(grep -c '"world"' merged.json)" = 4 ]
exits 0 chaos report "$1/search.json"
grep -q 'client-pause.*reads+writes' output
exits 0 chaos report "$1/results.json" --html report.html
exits 0 chaos replay --from "$1/none.json" --scheme none --fault none --guard all
grep -q '=> breaks' output
chaos replay 'redlock client-pause none append 2x1 2 1@7:pause,409ms' 2>&1 | grep -Eq '=> breaks|same faults break'

//go:build unix

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/shard"
	"github.com/quorumlock/quorumlock/internal/await"
)

func mergeCommand() *cobra.Command {
	var out string
	var wait time.Duration
	cmd := &cobra.Command{
		Use:     "merge RESULTS.JSON ...",
		Short:   "Merge the results of a sharded search",
		Example: "  chaos merge shard0.json shard1.json --out merged.json",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), wait)
			defer cancel()
			merged, err := mergeFiles(ctx, cmd.ErrOrStderr(), args)
			if err != nil {
				return err
			}
			w := cmd.OutOrStdout()
			if err := printAndSave(w, merged, out); err != nil {
				return err
			}
			fmt.Fprintf(w, "\nsearched for %.0f s. Results: %s\n", merged.Meta.DurationS, out)
			return concludeSearch(w, merged)
		},
	}
	cmd.Flags().StringVar(&out, "out", filepath.Join("out", "search.json"), "write the merged results to this file")
	cmd.Flags().DurationVar(&wait, "wait", 0, "how long to wait for unfinished shards, and for reruns of interrupted ones")
	return cmd
}

// mergeFiles sums the results in paths. It waits for unfinished shards until ctx is done.
func mergeFiles(ctx context.Context, stderr io.Writer, paths []string) (report.Results, error) {
	var merged report.Results
	var added []shardFile
	for _, path := range paths {
		file, err := awaitShardFile(ctx, stderr, path)
		if err != nil {
			return merged, err
		}
		if i := slices.IndexFunc(added, file.duplicates); i >= 0 {
			fmt.Fprintf(stderr, "warning: %s duplicates %s, and is counted only once\n", path, added[i].path)
			continue
		}
		if i := slices.IndexFunc(added, file.overlaps); i >= 0 {
			fmt.Fprintf(stderr, "warning: %s and %s share schedules, which are counted twice\n", added[i].path, path)
		}
		warnIfIncomplete(stderr, path, file.Shards)
		if file.Meta.Partial != "" { // set by chaos run
			fmt.Fprintf(stderr, "warning: %s is incomplete: %s\n", path, file.Meta.Partial)
		}
		if len(added) == 0 {
			merged.Meta = file.Meta
		}
		merged.Add(file.Results)
		added = append(added, file)
	}
	if len(merged.Cells) == 0 {
		return merged, errors.New("no shard finished any combination")
	}
	return merged, nil
}

// warnIfIncomplete prints a warning for each shard in the file at path that stopped early.
func warnIfIncomplete(w io.Writer, path string, shards []shard.Shard) {
	for _, s := range shards {
		if s.Searched == s.Planned {
			continue
		}
		reason := "reached its --time limit"
		if s.Failed {
			reason = "was interrupted"
		}
		fmt.Fprintf(w, "warning: %s is incomplete: shard %d/%d %s after %d of %d combinations\n",
			path, s.Index, s.Count, reason, s.Searched, s.Planned)
	}
}

// A shardFile is one input of a merge. It has several shards if it is itself the result of a merge.
type shardFile struct {
	report.Results
	path string
}

var errNeedsRerun = errors.New("run that shard again")

// awaitShardFile is like loadShardFile, but retries until ctx is done while the shard is missing or
// needs a rerun. Other errors are final, because a search writes its file atomically.
func awaitShardFile(ctx context.Context, stderr io.Writer, path string) (file shardFile, err error) {
	settled := func() bool {
		file, err = loadShardFile(path)
		return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errNeedsRerun)
	}
	if !settled() && ctx.Err() == nil {
		fmt.Fprintf(stderr, "waiting for a shard: %v\n", err)
		await.Until(ctx, time.Second, settled)
	}
	return file, err
}

// loadShardFile reads the results at path, and returns an error if they must not be merged.
func loadShardFile(path string) (shardFile, error) {
	r, err := report.Load(path)
	if err != nil {
		return shardFile{}, err
	}
	// Any JSON object loads without an error, and may even have a list named "cells" or "shards".
	isEmpty := len(r.Cells) == 0 && len(r.Shards) == 0
	hasForeignCell := slices.ContainsFunc(r.Cells, func(c report.Cell) bool { return c.Verdict == "" })
	hasForeignShard := slices.ContainsFunc(r.Shards, func(s shard.Shard) bool { return s.Schedules < 1 })
	if isEmpty || hasForeignCell || hasForeignShard {
		return shardFile{}, fmt.Errorf("%s does not contain the results of a search", path)
	}
	for _, s := range r.Shards {
		if s.Failed {
			return shardFile{}, fmt.Errorf("%s: shard %d/%d was interrupted or failed after %d of %d combinations; %w",
				path, s.Index, s.Count, s.Searched, s.Planned, errNeedsRerun)
		}
	}
	return shardFile{Results: r, path: path}, nil
}

// duplicates reports whether f is a copy of other, or a rerun with the same results.
func (f shardFile) duplicates(other shardFile) bool {
	if len(f.Shards) == 0 {
		// Results without the field shards do not identify their shard. Different shards can have equal
		// cells, so the start time and the duration must match too.
		return reflect.DeepEqual(f.Results, other.Results)
	}
	return slices.Equal(f.Shards, other.Shards) && reflect.DeepEqual(f.Cells, other.Cells)
}

// overlaps reports whether both files count the same schedules of some cell.
func (f shardFile) overlaps(other shardFile) bool {
	sharesSchedules := slices.ContainsFunc(f.Shards, func(s shard.Shard) bool {
		return slices.ContainsFunc(other.Shards, s.Overlaps)
	})
	return sharesSchedules && slices.ContainsFunc(f.Cells, func(c report.Cell) bool {
		return slices.ContainsFunc(other.Cells, func(o report.Cell) bool { return o.Key() == c.Key() })
	})
}

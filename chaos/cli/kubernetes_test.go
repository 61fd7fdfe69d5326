//go:build unix

package cli

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/quorumlock/quorumlock/chaos/internal/report"
)

// These tests check the manifests in docs/harness/kubernetes without a cluster, by parsing them and running
// their commands as local processes.

func TestKubernetesJobsMergeTheShardsOfASearch(t *testing.T) {
	all := readJobs(t, "search.yaml")
	search, merge := all["quorumlock-search"], all["quorumlock-merge"]
	require.Equal(t, "Indexed", search.CompletionMode)
	require.GreaterOrEqual(t, search.Completions, 2, "number of shards")

	// These flags override the manifest, so that each shard briefly searches a single combination.
	const schedules = 20
	smallSearch := []string{
		"--scheme=redlock", "--fault=client-pause", "--guard=reads+writes", "--schedules=" + strconv.Itoa(schedules),
	}
	volume := t.TempDir()
	pods := []*exec.Cmd{containerCommand(t, merge, volume, nil)}
	for index := range search.Completions {
		variables := map[string]string{"JOB_COMPLETION_INDEX": strconv.Itoa(index)}
		pods = append(pods, containerCommand(t, search, volume, variables, smallSearch...))
	}

	// Both jobs start at the same time, so the merge must wait for the shards.
	var running sync.WaitGroup
	for _, pod := range pods {
		running.Go(func() {
			out, err := pod.CombinedOutput()
			assert.NoError(t, err, "%v\n%s", pod.Args[1:], out)
		})
	}
	running.Wait()

	merged, err := report.Load(filepath.Join(volume, "merged.json"))
	require.NoError(t, err)
	require.Len(t, merged.Cells, 1)
	assert.Equal(t, schedules*search.Completions, merged.Cells[0].Runs)
}

// The exit statuses unexpected and inconclusive are findings about the lock, which a retry could hide. The
// status failed means that the harness itself failed, which is worth a retry.
func TestKubernetesJobsRetryFailuresButNoFindings(t *testing.T) {
	for _, file := range []string{"search.yaml", "soak.yaml"} {
		for name, job := range readJobs(t, file) {
			t.Run(name, func(t *testing.T) {
				final := job.finalStatuses()

				assert.Contains(t, final, unexpected)
				assert.Contains(t, final, inconclusive)
				assert.NotContains(t, final, failed)
				assert.NotZero(t, job.BackoffLimit+job.BackoffLimitPerIndex, "number of retries")
				assert.Equal(t, "Never", job.Template.Spec.RestartPolicy,
					"the kubelet would restart the container after a finding")
			})
		}
	}
}

func TestKubernetesSoakHasValidFlags(t *testing.T) {
	args := readJobs(t, "soak.yaml")["quorumlock-soak"].Template.Spec.Containers[0].Args
	command, flags := args[0], args[1:]
	soak := soakCommand()

	err := soak.ParseFlags(flags)

	assert.NoError(t, err)
	assert.Equal(t, soak.Name(), command)
	assert.Empty(t, soak.Flags().Args())
}

// readJobs returns the jobs of a file in docs/harness/kubernetes by their names.
func readJobs(t *testing.T, file string) map[string]jobSpec {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", "..", "docs", "harness", "kubernetes", file))
	require.NoError(t, err)
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)

	all := map[string]jobSpec{}
	for {
		var o kubernetesObject
		err := decoder.Decode(&o)
		if err == io.EOF {
			return all
		}
		require.NoError(t, err, file)
		switch o.Kind {
		case "Job":
			all[o.Metadata.Name] = o.Spec.Job
		case "CronJob":
			all[o.Metadata.Name] = o.Spec.Template.Spec
		}
	}
}

// containerCommand returns a local process that runs the command of a job's container, with a folder as its volume.
// Like Kubernetes, it replaces $(NAME) in the arguments with the variable's value.
func containerCommand(t *testing.T, job jobSpec, volume string, variables map[string]string, more ...string) *exec.Cmd {
	c := job.Template.Spec.Containers[0]
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), programVar+"=1")

	replace := []string{c.VolumeMounts[0].Path + "/", volume + "/"}
	for name, value := range variables {
		cmd.Env = append(cmd.Env, name+"="+value)
		replace = append(replace, "$("+name+")", value)
	}
	for _, arg := range slices.Concat(c.Args, more) {
		cmd.Args = append(cmd.Args, strings.NewReplacer(replace...).Replace(arg))
	}
	return cmd
}

// finalStatuses returns the exit statuses after which Kubernetes does not retry the job.
func (job jobSpec) finalStatuses() (statuses []int) {
	for _, rule := range job.PodFailurePolicy.Rules {
		fails := rule.Action == "FailIndex" || rule.Action == "FailJob"
		if fails && rule.OnExitCodes.Operator == "In" {
			statuses = append(statuses, rule.OnExitCodes.Values...)
		}
	}
	return statuses
}

// A kubernetesObject lists every field that the manifests use, including those that no test reads, so that
// readJobs can refuse a misspelled field.
type kubernetesObject struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string
	Metadata   struct{ Name string }
	Spec       struct {
		Job         jobSpec `yaml:",inline"`
		Schedule    string
		Concurrency string                 `yaml:"concurrencyPolicy"`
		Template    struct{ Spec jobSpec } `yaml:"jobTemplate"` // of a CronJob
		AccessModes []string               `yaml:"accessModes"`
		Resources   resources              // of a volume
	}
}

type jobSpec struct {
	CompletionMode       string `yaml:"completionMode"`
	Completions          int
	Parallelism          int
	BackoffLimit         int `yaml:"backoffLimit"`
	BackoffLimitPerIndex int `yaml:"backoffLimitPerIndex"`
	PodFailurePolicy     struct {
		Rules []struct {
			Action      string
			OnExitCodes struct {
				Operator string
				Values   []int
			} `yaml:"onExitCodes"`
			OnPodConditions []struct{ Type string } `yaml:"onPodConditions"`
		}
	} `yaml:"podFailurePolicy"`
	Template struct {
		Spec struct {
			RestartPolicy   string `yaml:"restartPolicy"`
			Containers      []container
			SecurityContext struct {
				FSGroup int `yaml:"fsGroup"`
			} `yaml:"securityContext"`
			Volumes []struct {
				Name  string
				Claim struct {
					Name string `yaml:"claimName"`
				} `yaml:"persistentVolumeClaim"`
			}
		}
	}
}

type container struct {
	Name, Image string
	Args        []string
	Env         []struct {
		Name      string
		ValueFrom struct {
			Secret struct{ Name, Key string } `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	Resources    resources
	VolumeMounts []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type resources struct {
	Requests, Limits struct{ CPU, Memory, Storage string }
}

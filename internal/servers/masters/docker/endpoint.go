package docker

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const defaultEndpoint = "unix:///var/run/docker.sock"

// findEndpoint returns the engine address that the docker CLI would use. Docker Desktop, colima and
// rootless engines configure their sockets through Docker contexts, which dockertest does not read.
func findEndpoint() (string, error) {
	if named := cmp.Or(os.Getenv("DOCKER_HOST"), os.Getenv("DOCKER_URL")); named != "" {
		return named, nil
	}
	home, _ := os.UserHomeDir()
	dir := cmp.Or(os.Getenv("DOCKER_CONFIG"), filepath.Join(cmp.Or(home, "/"), ".docker"))
	name, err := currentContext(dir)
	if err != nil {
		return "", err
	}
	if name == "" || name == "default" {
		return defaultEndpoint, nil
	}
	var meta struct {
		Endpoints struct{ Docker struct{ Host string } }
	}
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(name)))
	if err := readJSON(filepath.Join(dir, "contexts", "meta", id, "meta.json"), &meta); err != nil {
		return "", fmt.Errorf("context %s: %w", name, err)
	}
	return cmp.Or(meta.Endpoints.Docker.Host, defaultEndpoint), nil
}

// currentContext returns the name of the selected Docker context, or "" if there is none.
func currentContext(configDir string) (string, error) {
	if name := os.Getenv("DOCKER_CONTEXT"); name != "" {
		return name, nil
	}
	var config struct{ CurrentContext string }
	err := readJSON(filepath.Join(configDir, "config.json"), &config)
	// Like the docker CLI, tolerate a missing or unreadable file.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return "", nil
	}
	return config.CurrentContext, err
}

// readJSON decodes the file at path into value. An empty file leaves value unchanged.
func readJSON(path string, value any) error {
	text, err := os.ReadFile(path)
	if err != nil || len(text) == 0 {
		return err
	}
	if err := json.Unmarshal(text, value); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

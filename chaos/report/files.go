package report

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// save writes v to path as JSON. It leaves no partial file behind on error.
func save(what, path string, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("save %s: %w", what, err)
	}
	return write(what, path, append(data, '\n'))
}

// write writes data to path, creating the folder if necessary. It leaves no partial file behind on
// error. The what argument names the file in error messages.
func write(what, path string, data []byte) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("save %s: %w", what, err)
	}
	temporary := path + ".tmp"
	if err = os.WriteFile(temporary, data, 0o644); err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		os.Remove(temporary)
		return fmt.Errorf("save %s: %w", what, err)
	}
	return nil
}

// load decodes the JSON file at path.
func load[T any](what, path string) (v T, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return v, fmt.Errorf("load %s: %w", what, err)
	}
	if err := json.Unmarshal(data, &v); err != nil {
		return v, fmt.Errorf("load %s: %s: %w", what, path, err)
	}
	return v, nil
}

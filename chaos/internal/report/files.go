package report

import (
	"encoding/json"
	"fmt"
	"io"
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

// readBounded is like os.ReadFile, but refuses a file that is far larger than any results. It also
// counts the bytes, because a pipe has no size.
func readBounded(path string) ([]byte, error) {
	const limit = 256 << 20
	tooLarge := fmt.Errorf("%s exceeds the limit of %d MiB", path, limit>>20)
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && info.Size() > limit {
		return nil, tooLarge
	}
	data, err := io.ReadAll(io.LimitReader(file, limit+1))
	if len(data) > limit {
		return nil, tooLarge
	}
	return data, err
}

// load decodes the JSON file at path.
func load[T any](what, path string) (v T, err error) {
	data, err := readBounded(path)
	if err != nil {
		return v, fmt.Errorf("load %s: %w", what, err)
	}
	if err := json.Unmarshal(data, &v); err != nil {
		return v, fmt.Errorf("load %s: %s: %w", what, path, err)
	}
	return v, nil
}

package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// This file loads the declarations of a checkout with go/types, so that findBreaks can compare two versions.

const importPrefix = "github.com/quorumlock/quorumlock/"

// A source names the files of a package. The fields are those of go list.
type source struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
}

// A loader type-checks the declarations of packages when they are first imported.
type loader struct {
	files    *token.FileSet
	sources  map[string]source         // by import path
	packages map[string]*types.Package // by import path
	errs     []error                   // the type errors of the project's packages
}

// listDependencies returns the packages that the modules in these folders import from outside the project.
// A release is loaded with today's dependencies too, so that it needs no download.
func listDependencies(modules ...string) (map[string]source, error) {
	sources := map[string]source{}
	for _, module := range modules {
		var stderr strings.Builder
		list := exec.Command("go", "-C", module, "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap", "./...")
		list.Env, list.Stderr = append(os.Environ(), "CGO_ENABLED=0"), &stderr
		out, err := list.Output()
		if err != nil {
			return nil, fmt.Errorf("go list in %s: %w\n%s", module, err, &stderr)
		}

		for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
			var s source
			if err := decoder.Decode(&s); err != nil {
				return nil, fmt.Errorf("go list in %s: %w", module, err)
			}
			if _, listed := sources[s.ImportPath]; !listed && !inProject(s.ImportPath) {
				sources[s.ImportPath] = s
			}
		}
	}
	return sources, nil
}

// loadProject loads each package below root that can be imported, and what it imports.
func loadProject(root string, dependencies map[string]source) (*loader, error) {
	l := &loader{files: token.NewFileSet(), sources: map[string]source{}, packages: map[string]*types.Package{}}
	maps.Copy(l.sources, dependencies)

	// Find the source files of all packages, including internal ones, which the API may import.
	err := fs.WalkDir(os.DirFS(root), ".", func(folder string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || folder == "." {
			return err
		}
		if name := entry.Name(); name == "testdata" || name[0] == '.' || name[0] == '_' { // as the go command does
			return fs.SkipDir
		}
		pkg, err := build.ImportDir(filepath.Join(root, folder), 0)
		if len(pkg.GoFiles) == 0 || pkg.IsCommand() {
			return nil
		}
		l.sources[importPrefix+folder] = source{ImportPath: importPrefix + folder, Dir: pkg.Dir, GoFiles: pkg.GoFiles}
		return err
	})

	// Type-check the public packages. Each loads its imports on demand.
	for path := range l.sources {
		if isAPI(path) {
			_, loadErr := l.load(path)
			err = errors.Join(err, loadErr)
		}
	}
	return l, err
}

func inProject(path string) bool { return strings.HasPrefix(path, importPrefix) }

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

// isAPI reports whether an import path is one of the project's that other modules can import.
func isAPI(path string) bool { return inProject(path) && !isInternal(path) }

// load returns a package even if it has type errors. Those of a dependency do not count, because
// the modules may require different versions of what it imports, and the loader has only one.
func (l *loader) load(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if pkg, ok := l.packages[path]; ok {
		return pkg, nil
	}
	s, ok := l.sources[path]
	if !ok {
		return nil, fmt.Errorf("no module has the package %s", path)
	}

	var files []*ast.File
	for _, name := range s.GoFiles {
		file, err := parser.ParseFile(l.files, filepath.Join(s.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}

	config := types.Config{
		IgnoreFuncBodies: true,
		Importer:         importer{loader: l, vendored: s.ImportMap},
		Error: func(err error) {
			if inProject(path) {
				l.errs = append(l.errs, err)
			}
		},
	}
	l.packages[path], _ = config.Check(path, l.files, files, nil)
	return l.packages[path], nil
}

// An importer resolves the imports of one package.
type importer struct {
	loader   *loader
	vendored map[string]string // from the path in the source to the path of the vendored copy
}

func (i importer) Import(path string) (*types.Package, error) {
	if vendored, ok := i.vendored[path]; ok {
		path = vendored
	}
	return i.loader.load(path)
}

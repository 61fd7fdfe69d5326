package main

import (
	"io/fs"
	"path"
	"strings"
)

// packagesByModule turns folders, which may end in "...", into package patterns that are relative to
// their module's folder. It keeps their order, because go test starts packages in that order.
func packagesByModule(repo fs.FS, folders []string) map[string][]string {
	packages := map[string][]string{}
	for _, folder := range folders {
		folder = path.Clean(folder)
		module := moduleOf(repo, folder)
		packages[module] = append(packages[module], "./"+strings.TrimPrefix(folder+"/", module+"/"))
	}
	return packages
}

// moduleOf returns the folder of the nested module that contains folder, or "." for the root module.
func moduleOf(repo fs.FS, folder string) string {
	for ; folder != path.Dir(folder); folder = path.Dir(folder) {
		if _, err := fs.Stat(repo, folder+"/go.mod"); err == nil {
			return folder
		}
	}
	return "."
}

package api

import (
	"errors"
	"fmt"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"sync"

	"golang.org/x/exp/apidiff"
)

// exportMark is a prefix that makes go/types treat a qualified name, such as redlock.Client, as exported.
const exportMark = "Exported:"

// noise matches what a message of apidiff repeats: the mark, and the package of a method.
var noise = regexp.MustCompile(exportMark + "|" + regexp.QuoteMeta(importPrefix) + `[\w/]+\.`)

// findBreaks returns each change from the project in one folder to that in another that can keep a
// program from compiling, or that gives a constant another value.
func findBreaks(oldRoot, newRoot string, dependencies map[string]source) ([]string, error) {
	var before *loader
	var beforeErr error
	var loading sync.WaitGroup
	loading.Go(func() { before, beforeErr = loadProject(oldRoot, dependencies) })
	after, afterErr := loadProject(newRoot, dependencies)
	loading.Wait()

	// The release may have type errors, because it may import a library that the project has dropped
	// since. If its API has a type of that library, apidiff reports the type as changed.
	if err := errors.Join(append(after.errs, beforeErr, afterErr)...); err != nil {
		return nil, err
	}

	// First find what apidiff does not report: removed or renamed packages, and broken struct literals.
	var found []string
	for path, old := range before.packages {
		folder := strings.TrimPrefix(path, importPrefix)
		switch pkg := after.packages[path]; {
		case !isAPI(path): // importers cannot see it
		case pkg == nil:
			found = append(found, "package "+folder+": removed")
		case pkg.Name() != old.Name():
			found = append(found, "package "+folder+": renamed to "+pkg.Name())
		default:
			found = append(found, brokenLiterals(folder, old, pkg)...)
		}
	}

	for _, change := range apidiff.Changes(merge(before), merge(after)).Changes {
		if !change.Compatible {
			found = append(found, noise.ReplaceAllString(change.Message, ""))
		}
	}

	slices.Sort(found)
	return slices.Compact(found), nil
}

// merge moves the declarations of the project into one package, in which only the API is exported.
//
// apidiff follows a type only within one package, and compares the types of other packages by name.
// Without the merge, it would miss a change to an internal type that an alias or a result exposes,
// and would refuse a type that has moved and left an alias. The generic types of dependencies move
// too, because apidiff would otherwise take iter.Seq[int] for iter.Seq[string].
func merge(project *loader) *types.Package {
	merged := types.NewPackage("", "project")
	for path, pkg := range project.packages {
		for _, name := range pkg.Scope().Names() {
			object := pkg.Scope().Lookup(name)
			if !inProject(path) && !isGenericType(object) {
				continue
			}

			name = strings.TrimPrefix(path, importPrefix) + "." + name
			if object.Exported() && isAPI(path) {
				name = exportMark + name
			}

			// go/types cannot rename an object or change its package, so create it again.
			switch o := object.(type) {
			case *types.TypeName:
				*o = *types.NewTypeName(o.Pos(), merged, name, o.Type()) // in place, because its type points to it
			case *types.Const:
				object = types.NewConst(o.Pos(), merged, name, o.Type(), o.Val())
			case *types.Var:
				object = types.NewVar(o.Pos(), merged, name, o.Type())
			case *types.Func:
				object = types.NewFunc(o.Pos(), merged, name, o.Signature())
			}
			merged.Scope().Insert(object)
		}
	}
	return merged
}

func isGenericType(object types.Object) bool {
	named, ok := object.Type().(*types.Named)
	return ok && named.Obj() == object && named.TypeParams().Len() > 0
}

// mayGrow matches the structs that may get more fields: those of the harness, and three of the lock
// that grow with every release.
var mayGrow = regexp.MustCompile(`^(chaos[./].*|redlock\.(Trace|MasterHealth)|redlock/diagnosis\.(Config|MasterHealth))$`)

// brokenLiterals returns the structs for which a literal without keys, such as T{1, 2}, no longer fits the
// fields. apidiff considers such a change compatible.
func brokenLiterals(folder string, before, after *types.Package) (found []string) {
	for _, name := range before.Scope().Names() {
		old, ok := before.Scope().Lookup(name).(*types.TypeName)
		current := after.Scope().Lookup(name)
		if !ok || !old.Exported() || current == nil || mayGrow.MatchString(folder+"."+name) {
			continue
		}

		want, got := literalFields(old), literalFields(current)
		if len(want) > 0 && !slices.Equal(want, got) {
			const format = "%s.%s: a literal without keys needs exactly the fields %v"
			found = append(found, fmt.Sprintf(format, folder, name, want))
		}
	}
	return found
}

// literalFields returns the fields of a struct, or nil if an importer cannot set all of them.
func literalFields(object types.Object) (names []string) {
	structure, ok := object.Type().Underlying().(*types.Struct)
	if !ok {
		return nil
	}
	for field := range structure.Fields() {
		if !field.Exported() {
			return nil
		}
		names = append(names, field.Name())
	}
	return names
}

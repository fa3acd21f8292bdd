package model

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// KeysWith returns all keys below the top level that have an extension, sorted. It searches the merged
// project, so anchors, extends and includes count where they are used. Other profiles are left out.
func (m *Model) KeysWith(extension string) (keys [][]string) {
	var search func(v reflect.Value, key []string)
	search = func(v reflect.Value, key []string) {
		below := func(part string) []string { return append(slices.Clip(key), part) }
		switch v = reflect.Indirect(v); v.Kind() {
		case reflect.Struct:
			for field, value := range v.Fields() {
				switch name, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
				case field.Type == reflect.TypeFor[types.Extensions]():
					isKept := len(key) > 0 && value.MapIndex(reflect.ValueOf(extension)).IsValid()
					if isKept || losesExtensions(v.Type()) && m.isWritten(below(extension)) {
						keys = append(keys, key)
					}
				case field.Anonymous:
					search(value, key)
				case name != "" && name != "-":
					search(value, below(name))
				}
			}
		case reflect.Map:
			for name, value := range v.Seq2() {
				search(value, below(fmt.Sprint(name)))
			}
		case reflect.Slice:
			for i := range v.Len() {
				search(v.Index(i), below(strconv.Itoa(i)))
			}
		}
	}
	search(reflect.ValueOf(m.Project), nil)
	slices.SortFunc(keys, slices.Compare)
	return keys
}

// losesExtensions reports whether compose-go accepts extensions in a structure, but does not keep them.
func losesExtensions(t reflect.Type) bool {
	return t == reflect.TypeFor[types.ServiceDependency]() || t == reflect.TypeFor[types.UlimitsConfig]()
}

// isWritten reports whether one of the files has a key.
func (m *Model) isWritten(key []string) bool {
	has := func(node *yaml.Node) bool {
		for i := 0; i < len(key) && node != nil; i++ {
			_, node = child(node, key[i])
		}
		return node != nil
	}
	return slices.ContainsFunc(m.files, func(f *file) bool { return slices.ContainsFunc(f.documents, has) })
}

// UnusedAtTop returns where files have an extension at their top level to which no alias refers.
func (m *Model) UnusedAtTop(extension string) (places []compose.Place) {
	for _, f := range m.files {
		for _, document := range f.documents {
			if at, value := child(document, extension); at != nil && !f.refersTo(value) {
				places = append(places, compose.Place{File: f.name, Line: at.Line, Key: extension})
			}
		}
	}
	return places
}

// refersTo reports whether the file has an alias of a node, or of a part of it.
func (f *file) refersTo(node *yaml.Node) bool {
	isUsed := node.Anchor != "" && strings.Contains(f.text, "*"+node.Anchor)
	return isUsed || slices.ContainsFunc(node.Content, f.refersTo)
}

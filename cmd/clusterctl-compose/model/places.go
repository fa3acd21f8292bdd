package model

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// fileMax bounds the size of a compose file.
const fileMax = 4 << 20

// file is a compose file as it was written.
type file struct {
	name      string // as the user would write it
	text      string
	documents []*yaml.Node
	envFiles  []string // for the files that it includes
}

// index reads a file that the user has named, and those that it includes.
func (m *Model) index(name string) error {
	info, err := os.Stat(name)
	if err == nil && (!info.Mode().IsRegular() || info.Size() > fileMax) {
		return fmt.Errorf("%s: it is not a regular file of at most %d MiB; give the path of a compose file", name, fileMax>>20)
	}
	text, err := os.ReadFile(name)
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%s: %w; give the path of a compose file that you may read", name, cause.Err)
	}
	text = textfile.Decode(text)
	f := &file{name: name, text: string(text)}
	m.files = append(m.files, f)
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return syntaxError(name, err)
		}
		f.documents = append(f.documents, document.Content...)
	}
	for _, document := range f.documents {
		if _, includes := child(document, "include"); includes != nil {
			return m.indexIncluded(f, includes.Content)
		}
	}
	return nil
}

// indexIncluded leaves it to compose-go to report files that are missing.
func (m *Model) indexIncluded(f *file, includes []*yaml.Node) error {
	beside := func(node *yaml.Node) (names []string) {
		for _, n := range append([]*yaml.Node{node}, node.Content...) {
			if n.Kind == yaml.ScalarNode && filepath.IsAbs(n.Value) {
				names = append(names, n.Value)
			} else if n.Kind == yaml.ScalarNode {
				names = append(names, filepath.Join(filepath.Dir(f.name), n.Value))
			}
		}
		return names
	}
	for _, include := range includes {
		var envFiles []string
		if _, given := child(include, "env_file"); given != nil {
			envFiles = beside(given)
		}
		if _, path := child(include, "path"); path != nil {
			include = path
		}
		for _, name := range beside(include) {
			envFiles = append(envFiles, filepath.Join(filepath.Dir(name), ".env"))
			if _, err := os.Stat(name); err != nil || slices.ContainsFunc(m.files, func(f *file) bool { return filepath.Clean(f.name) == name }) {
				continue
			}
			if err := m.index(name); err != nil {
				return err
			}
		}
		for _, name := range envFiles {
			path, _ := filepath.Abs(name)
			f.envFiles = append(f.envFiles, path)
		}
	}
	return nil
}

// At returns the place of a key: the line of as much of it as a file has. A last part may also be
// the beginning of an item of a list.
func (m *Model) At(key ...string) compose.Place {
	place, _ := m.deepest(key)
	return place
}

// IsWritten says whether a file has a key below the top level, as opposed to compose-go deriving it.
func (m *Model) IsWritten(key ...string) bool {
	_, depth := m.deepest(key)
	return depth == len(key)
}

func (m *Model) deepest(key []string) (compose.Place, int) {
	place, best := compose.Place{File: m.files[0].name, Key: strings.Join(key, ".")}, 1
	for _, f := range m.files {
		for _, node := range f.documents {
			depth, line := 0, 0
			for _, part := range key {
				at, value := child(node, part)
				if at == nil {
					break
				}
				node, depth, line = value, depth+1, at.Line
			}
			if depth >= best {
				best, place.File, place.Line = depth, f.name, line
			}
		}
	}
	return place, best
}

// Item is At for the item of a list that contains a text. Its Key is that of the list.
func (m *Model) Item(text string, key ...string) compose.Place {
	place := m.At(append(slices.Clone(key), contains+text)...)
	place.Key = strings.Join(key, ".")
	return place
}

// contains begins a part of a key that looks for a text in the items of a list.
const contains = "\x00"

// child returns where a mapping has a key, or a list an item, and the value.
func child(node *yaml.Node, part string) (at, value *yaml.Node) {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	if node.Kind == yaml.SequenceNode {
		return item(node.Content, part)
	}
	var merged []*yaml.Node
	for i := 0; i+1 < len(node.Content); i += 2 {
		switch key, value := node.Content[i], node.Content[i+1]; {
		case key.Value == part:
			return key, value
		case key.Value == "<<" && value.Kind == yaml.SequenceNode:
			merged = value.Content
		case key.Value == "<<":
			merged = []*yaml.Node{value}
		}
	}
	for _, from := range merged {
		// An anchor that ends before this mapping begins can't lead back to it.
		if from.Kind == yaml.AliasNode && from.Alias.Line < node.Line {
			if at, value := child(from, part); at != nil {
				return at, value
			}
		}
	}
	return nil, nil
}

func item(items []*yaml.Node, part string) (at, value *yaml.Node) {
	if i, err := strconv.Atoi(part); err == nil && i >= 0 && i < len(items) {
		return items[i], items[i]
	}
	text, anywhere := strings.CutPrefix(part, contains)
	for _, n := range items {
		has := func(n *yaml.Node) bool { return strings.Contains(n.Value, text) }
		if n.Value == part || strings.HasPrefix(n.Value, part+"=") || anywhere && (has(n) || slices.ContainsFunc(n.Content, has)) {
			return n, n
		}
	}
	return nil, nil
}

package model

import (
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// SaysWritable says whether a service's mount has :rw or read_only: false. compose-go drops both,
// since they are the default.
func (m *Model) SaysWritable(service, target string) (says bool) {
	below := func(node *yaml.Node, key ...string) *yaml.Node {
		for _, part := range key {
			if _, node = child(node, part); node == nil {
				return &yaml.Node{}
			}
		}
		if node.Kind == yaml.AliasNode {
			return node.Alias
		}
		return node
	}
	for _, f := range m.files {
		for _, document := range f.documents {
			for _, mount := range below(document, "services", service, "volumes").Content {
				parts := strings.Split(below(mount).Value, ":")
				switch n := len(parts); {
				case n >= 3 && path.Clean(parts[n-2]) == target:
					says = slices.Contains(strings.Split(parts[n-1], ","), "rw")
				case path.Clean(parts[n-1]) == target, path.Clean(below(mount, "target").Value) == target:
					says = below(mount, "read_only").Value == "false"
				}
			}
		}
	}
	return says
}

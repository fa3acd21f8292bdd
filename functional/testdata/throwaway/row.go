package main

import "github.com/clusterd/clusterd/registry/feature"

// make throwaway-programs adds this file to clusterd. The row is all that a new feature needs.
var _ = feature.Define(feature.Row{
	Name: "Throwaway=", Since: 5, Of: feature.Control | feature.Host, Without: "it gets no such unit",
	AskedBy: func(u feature.Unit) bool { return len(u.File.Values("Unit", "X-Throwaway")) > 0 },
})

package ingresscmd

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/declare"
)

// stateResult is the ingress after enable.
type stateResult struct {
	cli.Facts
	Ingress ingress.State `json:"ingress"`
}

// previousResult is the ingress before disable.
type previousResult struct {
	cli.Facts
	Previous ingress.State `json:"previous"`
}

// routesResult has the routes that disable would end.
type routesResult struct {
	cli.Facts
	Routes []string `json:"routes"`
}

type authorityResult struct {
	cli.Facts
	ingress.Authority
}

type declarationResult struct {
	cli.Facts
	Declaration declare.Declaration `json:"declaration"`
	Previous    string              `json:"previous"` // its meaning before the command; empty: it was not declared
}

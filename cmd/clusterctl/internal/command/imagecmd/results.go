package imagecmd

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
)

type trustResult struct {
	cli.Facts
	Rule api.TrustResult `json:"rule"`
}

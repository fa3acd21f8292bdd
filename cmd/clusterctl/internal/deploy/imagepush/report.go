package imagepush

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
)

type imageDetails struct {
	cli.Facts
	Digest   string   `json:"digest,omitempty"`
	Set      string   `json:"set,omitempty"`
	Machines []string `json:"machines,omitempty"` // the host names of those that keep it
}

// Report adds an action on an image to the report for --output json.
func Report(p *cli.Program, action string, image api.Image, imageHosts []string) {
	details := imageDetails{Digest: image.Digest, Set: image.Set, Machines: imageHosts}
	p.Report.Changed(cli.Change{Kind: "image", Name: image.Name, Action: action, Details: details})
}

package composecmd

import "github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"

// psResult has the rows of --format json.
type psResult struct {
	cli.Facts
	Replicas []psRow `json:"replicas"`
}

type portResult struct {
	cli.Facts
	Address string `json:"address"`
	Port    int    `json:"port"`
}

// keptResult names the volumes that down -v has not deleted.
type keptResult struct {
	cli.Facts
	KeptVolumes []string `json:"keptVolumes"`
}

type pullDetails struct {
	cli.Facts
	Digest string `json:"digest"`
}

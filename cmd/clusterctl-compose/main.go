package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/convert"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/outline"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
)

func main() {
	if len(os.Args) > 1 {
		fmt.Fprintln(os.Stderr, "clusterctl-compose: clusterctl runs this program; see clusterctl help compose")
		os.Exit(api.ExitUsage)
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(api.ExitFailed)
	}
}

func run() error {
	var request compose.Request
	decoder := json.NewDecoder(os.Stdin)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&request); err != nil {
		return fmt.Errorf("read the request: %w; install clusterctl and clusterctl-compose from the same release", err)
	}
	if request.Query != nil {
		return json.NewEncoder(os.Stdout).Encode(outline.Project(context.Background(), request))
	}
	return json.NewEncoder(os.Stdout).Encode(convert.Project(context.Background(), request))
}

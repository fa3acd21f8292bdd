package daemonverbs

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/pull"
)

// AskRegistry carries out the verb volumes or access for an image.
func (v Verbs) AskRegistry(ctx context.Context, cfg pull.Config, verb, name string) error {
	if verb == "access" {
		return v.access(ctx, cfg, name)
	}
	return v.inspect(ctx, cfg, name)
}

// inspect prints what an image's registry says of it. Stdin has the cluster's login, if any.
func (v Verbs) inspect(ctx context.Context, cfg pull.Config, name string) error {
	login, err := io.ReadAll(v.Stdin)
	if err != nil {
		return err
	}
	puller := pull.New(cfg)
	defer puller.Close()
	found, err := puller.Inspect(ctx, name, string(login))
	if err != nil {
		return err
	}
	answer := struct { // as api.ImageVolumes
		Paths         []string     `json:"paths"`
		Digest        image.Digest `json:"digest"`
		Architectures []string     `json:"architectures"`
	}{image.VolumePaths(found.Config.Volumes), found.Digest, found.Architectures}
	if found.Foreign {
		answer.Digest = ""
	}
	return json.NewEncoder(v.Stdout).Encode(answer)
}

// access prints whether an image can be pulled without a login.
func (v Verbs) access(ctx context.Context, cfg pull.Config, name string) error {
	puller := pull.New(cfg)
	defer puller.Close()
	public, err := puller.IsPublic(ctx, name)
	if err != nil {
		return err
	}
	return json.NewEncoder(v.Stdout).Encode(map[string]bool{"public": public}) // as calls.ImageAccess
}

// TryLogin asks an image registry whether it accepts the cluster's login, which is on standard input.
func (v Verbs) TryLogin(ctx context.Context, registriesFile, host, limit string) error {
	wait, err := time.ParseDuration(limit)
	if err != nil {
		return err
	}
	login, err := io.ReadAll(v.Stdin)
	if err != nil {
		return err
	}
	registries, err := image.LoadRegistries(registriesFile)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, wait, fmt.Errorf("no answer in %v", wait))
	defer cancel()
	return pull.CheckClusterLogin(ctx, host, string(login), registries)
}

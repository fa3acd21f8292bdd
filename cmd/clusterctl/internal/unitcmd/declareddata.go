package unitcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/calls/setpurge"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// externalData returns the volumes and secrets that a compose file calls external. Unit files have no such key.
func (a *application) externalData() setpurge.Declaration {
	project := a.env.Compose.Project
	if project == nil {
		return setpurge.Declaration{}
	}
	return setpurge.Declaration{ExternalVolumes: project.ExternalVolumes, ExternalSecrets: project.ExternalSecrets}
}

// declareData tells the cluster which data the files name, so that a purge knows what it may delete. It
// does so even if no unit changes: external: true is in no unit's text.
func (a *application) declareData(ctx context.Context) error {
	if a.set == nil {
		return nil
	}
	declaration := a.externalData()
	for _, d := range a.sources {
		volumes, secrets := dataNamedIn(d.Name, d.Text)
		declaration.Volumes = append(declaration.Volumes, volumes...)
		declaration.Secrets = append(declaration.Secrets, secrets...)
	}
	declaration.Volumes = slices.Compact(slices.Sorted(slices.Values(declaration.Volumes)))
	declaration.Secrets = slices.Compact(slices.Sorted(slices.Values(declaration.Secrets)))
	if declaration.IsEmpty() {
		return nil
	}
	if len(a.request.Changes) > 0 {
		if _, err := a.check(ctx); err != nil { // the release reports the refusal, and its files own nothing
			declaration = a.externalData()
		}
	}
	err := setpurge.DeclareCall.At(a.set.Name).Send(ctx, a.client, declaration)
	if err != nil && !a.toleratesUndeclared(err) {
		return fmt.Errorf("apply: %w; no unit of the set was changed", err)
	}
	return nil
}

// dataNamedIn returns the volumes, state directories and secrets of a unit. Those of a template
// have * in place of the instance, so they also cover the instances that scale adds later.
func dataNamedIn(name unit.Name, text []byte) (volumes, secrets []string) {
	const anyInstance = "0anyinstance0"
	if name.IsTemplate() {
		name = name.InstanceOf(anyInstance)
	}
	loaded, err := container.Load(name, text)
	if err != nil {
		return nil, nil // such a unit doesn't run
	}
	f := loaded.File
	for _, written := range slices.Concat(f.Volumes(name), f.Directories(name)) {
		volume, err := name.Expand(written)
		if err == nil && (!unit.IsDirectory(volume) || strings.HasPrefix(volume, "/var/lib/")) {
			volumes = append(volumes, strings.ReplaceAll(volume, anyInstance, "*"))
		}
	}
	secrets = status.SecretsIn(name, text)
	for _, secret := range f.Frontend(name).Secrets() {
		secrets = append(secrets, secret.Value)
	}
	for i, secret := range secrets {
		secrets[i] = strings.ReplaceAll(secret, anyInstance, "*")
	}
	return volumes, secrets
}

package workflow

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// externalData returns the volumes and secrets that the files call external. Unit files have no key for secrets.
func (a *attempt) externalData() (external appcalls.Declaration) {
	var volumes []string
	if project := a.env.Compose.Project; project != nil {
		volumes = slices.Clone(project.ExternalVolumes)
		external.ExternalSecrets = project.ExternalSecrets
	}
	for _, d := range a.sources {
		volumes = append(volumes, externalVolumesIn(d.Name, d.Text)...)
	}
	external.ExternalVolumes = slices.Compact(slices.Sorted(slices.Values(volumes)))
	return external
}

// anyInstance stands for the instance while a template is read.
const anyInstance = "0anyinstance0"

// externalVolumesIn returns the volumes of a unit's ExternalVolume=, in the form of [dataNamedIn].
func externalVolumesIn(name unit.Name, text []byte) (volumes []string) {
	if !bytes.Contains(text, []byte(unit.ExternalVolumeKey)) {
		return nil
	}
	if name.IsTemplate() {
		name = name.InstanceOf(anyInstance)
	}
	f, err := unit.Parse(string(name), text)
	if err != nil {
		return nil // such a unit doesn't run
	}
	options, _ := f.Options(name) // nor does one with wrong options
	for _, volume := range options.ExternalVolumes() {
		volumes = append(volumes, strings.ReplaceAll(volume, anyInstance, "*"))
	}
	return volumes
}

// declareData tells the cluster which data the files name, so that a purge knows what it may delete. It
// does so even if no unit changes: an earlier release may have stored the units.
func (a *attempt) declareData(ctx context.Context) error {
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
	err := rpc.Send(ctx, a.client, rpc.At(appcalls.DeclareCall, a.set.Name), declaration)
	if err != nil && !a.toleratesUndeclared(err) {
		return fmt.Errorf("apply: %w; no unit of the application was changed", err)
	}
	return nil
}

// dataNamedIn returns the volumes, state directories and secrets of a unit. Those of a template
// have * in place of the instance, so they also cover the instances that scale adds later.
func dataNamedIn(name unit.Name, text []byte) (volumes, secrets []string) {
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

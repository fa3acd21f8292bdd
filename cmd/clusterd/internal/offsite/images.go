package offsite

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"

	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/run"
)

// NameOf returns the [Image.Name] of a pushed image.
func NameOf(record *registry.Image) string {
	ref, _ := run.ParseImage(record.Order().Image) // the API has read it
	ref.Tag = ""
	return ref.String()
}

// imagesInUse returns the pushed images of units, and of the versions that a rollback can reach.
func imagesInUse(p *status.Snapshot) (all []KeptImage) {
	records, _ := images.WithMachines(p.View)
	users := images.Users(p, records)
	for _, r := range records {
		if _, used := users[r.ID]; !used || !r.IsPushed() {
			continue
		}
		one := Image{Name: NameOf(r.Image), Architecture: r.Architecture}
		at := slices.IndexFunc(all, func(k KeptImage) bool { return k.Image == one })
		if at < 0 {
			at, all = len(all), append(all, KeptImage{Image: one})
		}
		for _, m := range r.Machines() {
			if info := p.Machine(m); info.Reachable() {
				all[at].Keepers = append(all[at].Keepers, api.ImageSource{MachineName: api.MachineName{Machine: m, Hostname: p.Called(m)}, API: info.Record.Api})
			}
		}
	}
	return all
}

// FetchWith returns a [Fetch] that asks machines as their neighbours do.
func FetchWith(peer func(m registry.MachineID, hostPort string) (*api.Client, error)) Fetch {
	return func(ctx context.Context, keeper api.ImageSource, i Image) (io.ReadCloser, error) {
		client, err := peer(keeper.Machine, keeper.API)
		if err != nil {
			return nil, err
		}
		offer, err := rpc.Do(ctx, client, calls.LocalImageOfferCall, api.ImageName{Image: i.Name})
		if err != nil {
			return nil, err
		}
		var d parcel.Description
		if json.Unmarshal(offer.Description, &d) != nil {
			return nil, errors.New("it lacks the image; see clusterctl image list")
		}
		contents, err := d.Read(i.platform())
		if err != nil {
			return nil, err
		}
		wanted := api.ImageLayers{Image: i.Name}
		for _, id := range contents.DiffIDs {
			wanted.Layers = append(wanted.Layers, id.String())
		}
		answer, err := rpc.Open(ctx, client, calls.LocalImageParcelCall, wanted)
		if err != nil {
			return nil, err
		}
		return answer.Body, nil
	}
}

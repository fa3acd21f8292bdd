package volumes

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

func (h handlers) dryRunRemoval(r *handler.Request, _ api.None) error {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	v, err := h.findRemovable(r, p)
	if err == nil {
		err = checkConsentToRemove(r, p, v)
	}
	if err != nil || v.Replication == nil {
		return err
	}
	return checkDatasetRemoval(r, p, v)
}

func (h handlers) dryRunOperation(r *handler.Request, in volumecalls.OperationRequest) (*volumecalls.Operation, error) {
	if err := checkImporter(r.Caller, in); err != nil {
		return nil, err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	in.Volumes = slices.Compact(slices.Sorted(slices.Values(in.Volumes)))
	o := &registry.Operation{AcceptedBy: string(h.Machine), Who: r.Caller.Author()}
	if _, err := h.firstStep(r, p, o, in); err != nil {
		return nil, err
	}
	if in.Backup != nil && !in.Backup.Replace {
		o.Notes = append(o.Notes, "without --replace, the restore fails if a volume has data; only the real restore checks that")
	}
	return new(volumestatus.DescribeOperation(p, o)), nil
}

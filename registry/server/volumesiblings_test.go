package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

func TestReplacingSomeVolumesOfAUnit(t *testing.T) {
	backup := func(id, volumes string) volumecalls.OperationRequest {
		return volumecalls.OperationRequest{Volumes: strings.Fields(volumes), Stop: true, Backup: &api.BackupRestore{ID: id}}
	}
	leavingOut := func(names ...string) volumecalls.OperationRequest {
		request := backup("", "rows")
		request.Backup.LeaveOut = names
		return request
	}
	for _, tt := range []struct {
		name    string
		request volumecalls.OperationRequest
		unused  []string
		want    string
	}{
		{"both in one operation", backup("", "wal rows"), nil, "1 parts, stops [db.service], notes []"},
		{"one is refused", backup("", "rows"), nil, "0 parts, stops [], notes []: db.service would start with the present data of wal; restore them together: clusterctl volume restore rows wal --from-backup --replace --stop"},
		{"unless the other is out of use", backup("", "rows"), []string{"wal"}, "1 parts, stops [db.service], notes []"},
		{"an ID is of one volume", backup("ab", "rows wal"), nil, "an ID names the backup of one volume"},
		{"so the advice is to name the other", backup("ab", "rows"), nil, "data of wal; to keep that, add --leave-out wal"},
		{"the other is named", leavingOut("wal"), nil, "1 parts, stops [db.service], notes []"},
		{"another name does not count", leavingOut("foreign"), nil, "add --leave-out wal"},
		{"a restored one can't be left out", leavingOut("rows", "wal"), nil, "which this restore replaces"},
		{"the unit is gone for now", backup("", "rows"), []string{"rows", "wal"}, "add --leave-out wal"},
		{"an unknown one", backup("", "rows wal x"), nil, "no machine has a volume x"},
		{"an import is refused", importRows(), nil, "db.service would start with the present data of wal; to replace volumes one by one"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newOperationRig(t)
			r.put(registry.VolumeKey(machineB, "wal"), &registry.Volume{Units: []string{"db.service"}})
			r.put(registry.VolumeKey(machineB, "foreign"), &registry.Volume{Units: []string{"blog.service"}})
			if tt.request.Backup != nil {
				r.put(registry.DatasetKey("rows"), &registry.Dataset{Volumes: []string{"rows", "wal"}, Unused: tt.unused, Copies: 1, Started: true, Primary: string(machineB), Backup: &registry.BackupOrder{Secret: "backup"}})
			}
			o, err := rpc.Do(r.ctx, r.client, rpc.At(volumecalls.BeginOperationCall, "op-1"), tt.request)
			if got := fmt.Sprintf("%d parts, stops %v, notes %v: %v", len(o.Parts), o.Stops, o.Notes, err); !strings.Contains(got, tt.want) {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

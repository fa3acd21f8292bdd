package convert

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// reportUnread refuses each x-cluster that gives no unit its keys. Its author may count on a backup or a
// guard. keys are all that had one before services were left out.
func (p *project) reportUnread(keys [][]string) {
	for _, at := range p.UnusedAtTop(extension) {
		p.noteUnread(at, "write it in a service or a volume")
	}
	for _, key := range keys {
		if fix := p.fixForUnread(key); fix != "" {
			p.noteUnread(p.At(slices.Concat(key, []string{extension})...), fix)
		}
	}
}

func (p *project) noteUnread(at compose.Place, fix string) {
	p.fail(at, "nothing reads it here", fix)
}

// fixForUnread is empty if the x-cluster below a key is read.
func (p *project) fixForUnread(key []string) string {
	switch {
	case key[0] == "volumes" && p.isMounted(key[1]):
		return ""
	case key[0] == "volumes":
		return "no service that runs here mounts this volume, so mount it or remove it"
	case key[0] != "services":
		return "write it in a service or a volume"
	case p.service(key[1]) == nil:
		return "the service is left out, so write it in the services that remain"
	case len(key) == 2:
		return ""
	case key[2] == "volumes":
		return "write it directly in the service, or in the volume below the top-level volumes"
	}
	return "write it directly in the service"
}

// isMounted reports whether a service of any profile mounts a volume.
func (p *project) isMounted(volume string) bool {
	mounts := func(v types.ServiceVolumeConfig) bool { return v.Type == types.VolumeTypeVolume && v.Source == volume }
	for _, s := range p.AllServices() {
		if slices.ContainsFunc(s.Volumes, mounts) {
			return true
		}
	}
	return false
}

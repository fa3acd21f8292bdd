package status

import (
	"bytes"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/volume/datacheck"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// About is what a unit's file says, as far as the status needs it. [Files] caches it.
type About struct {
	Activates    unit.Name   // what a timer, socket or path starts
	Socket       unit.Name   // see unit.File.Socket; only with Route=
	Makers       []unit.Name // the units of the .volume files whose volumes it uses
	Dependencies []unit.Name // the services that it needs, or starts after
	after        []string    // see unit.Options
	writesData   bool
	staysRunning bool // it is a service, and no job
	MayRest      bool // it may be inactive although it is launched
	Description  string
	Global       bool
	Overlay      bool                      // it is an overlay network
	StartsFirst  bool                      // if it is the only instance of its template
	InQuorum     bool                      // it has Quorum=
	ReportsReady bool                      // see unit.File.ReportsReadiness
	Fresh        bool                      // Data=fresh
	data         map[string]datacheck.Need // its volumes and directories
	BackedUp     bool                      // Backup=
	fenced       bool                      // it must never run twice
	Broken       string

	DeclinesBackup bool // Backup=no

	routeSecrets []string // see unit.Frontend.Secrets
	ports        []unit.Port
	Access       exposure.Access
	Secrets      []string // the secrets that it names
	BackupSecret string   // the one of them that only Backup= uses
	Images       []string // of its containers, as they are written
	// CommandImages are the further images that a version pins if they are pushed ones. Images lacks
	// those inside sh -c.
	CommandImages []string
	pinnable      []string    // those of Images whose digests a version can pin
	StopsWith     []unit.Name // see unit.File.StopsWith
	// Networks are its [unit.File.Memberships].
	Networks  map[unit.Network][]unit.ServiceName
	Naming    Naming // zero without Networks
	Routing   unit.Routing
	Bypass    string          // see unit.File.Bypass
	Listening *unit.Listening // nil without routes
	Data      *forecast.Unit  // see [forecast.UnitOf]
	// OwnVolumes are its [unit.Storage.MountedVolumes] that are not external. A template has none.
	OwnVolumes []string
}

// StaysRunning says that the unit is a service, and no job.
func (a About) StaysRunning() bool { return a.staysRunning }

// WritesData says that the unit has a volume or a writable directory.
func (a About) WritesData() bool { return a.writesData }

// Ports are the ports that the unit needs on its machine.
func (a About) Ports() []unit.Port { return a.ports }

// Callees are the services that the unit needs or starts after, on any machine.
func (a About) Callees() []unit.Name {
	all := slices.Clone(a.Dependencies)
	for _, name := range a.after {
		all = append(all, unit.Name(name))
	}
	return all
}

// AllSecrets are Secrets, and those of the routes, which the unit's machine doesn't get.
func (a About) AllSecrets() []string { return append(slices.Clip(a.Secrets), a.routeSecrets...) }

// NamesVolume reports whether the unit mounts or makes a named volume.
func (a About) NamesVolume(name string) bool { return a.data[name] != datacheck.Former }

// Naming says how the names of a member resolve on its overlay networks.
type Naming struct {
	Composed bool // it is a service of a compose file
	Direct   bool // with endpoint_mode: dnsrr
	Pod      bool
	Scraper  bool // it has SeesReplicas=
}

// MayNameNetwork is a quick check of a unit's text or of an encoded record: without it, neither
// names a .network file.
func MayNameNetwork(data []byte) bool { return bytes.Contains(data, []byte(".network")) }

// dataIn returns the volumes and directories that a file names, for About.
func dataIn(name unit.Name, f *unit.File, o *unit.Options) map[string]datacheck.Need {
	var data map[string]datacheck.Need
	possible := unit.StorageOf(f, name).PossibleVolumes()
	for _, written := range slices.Concat(f.Volumes(name), possible, f.Directories(name)) {
		need := datacheck.Own
		if o.Global || o.Fresh {
			need = datacheck.Any
		} else if o.SharesVolume(name, written) {
			need = datacheck.Sharing
		}
		if data == nil {
			data = map[string]datacheck.Need{}
		}
		full, _ := name.Expand(written) // it was tried before
		data[full] = need
	}
	for _, path := range o.DataPaths(name) {
		if data == nil {
			data = map[string]datacheck.Need{}
		}
		data[path] = datacheck.Own
	}
	return data
}

// ownVolumes returns the volumes of [About.OwnVolumes].
func ownVolumes(name unit.Name, f *unit.File, o *unit.Options) (volumes []string) {
	if name.IsTemplate() {
		return nil
	}
	for _, written := range unit.StorageOf(f, name).MountedVolumes() {
		volume, _ := name.Expand(written) // it was tried before
		if !slices.Contains(o.ExternalVolumes(), volume) {
			volumes = append(volumes, volume)
		}
	}
	return volumes
}

// dependenciesIn returns the services that a file needs or starts after, for About.
func dependenciesIn(name unit.Name, f *unit.File) (all []unit.Name) {
	for _, d := range f.Dependencies(name) {
		if isService(d.Unit) && slices.Contains([]string{"After", "Requires", "Requisite", "BindsTo"}, d.Kind) {
			all = append(all, d.Unit)
		}
	}
	return all
}

func isService(name unit.Name) bool { return strings.HasSuffix(string(name), ".service") }

// mayRest reports whether a unit's file allows it to be inactive although it is launched.
func mayRest(name unit.Name, f *unit.File) bool {
	has := func(section, key string) bool { return len(f.Values(section, key)) > 0 }
	endsByItself := has("Unit", "StopWhenUnneeded") || has("Timer", "RemainAfterElapse")
	return endsByItself || has("Service", "ExecCondition") || f.IsJob() || f.MayIdle(name)
}

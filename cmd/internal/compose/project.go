package compose

import (
	"fmt"
	"io/fs"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

// Request is what clusterctl-compose reads from its standard input.
type Request struct {
	Files    []string // later ones override earlier ones; paths begin at the directory of the first
	EnvFiles []string // empty: .env in that directory
	Profiles []string
	Name     string // empty: the one that the files or their directory give
	// IsDirectory says that the user has named a directory, and not the files.
	IsDirectory bool `json:",omitempty"`
	// Dir is where paths begin, for a project that a Query has found.
	Dir string `json:",omitempty"`
	// Services are named on the command line, which chooses their profiles too.
	Services []string `json:",omitempty"`
	Query    *Query   `json:",omitempty"`
	OneOff   *OneOff  `json:",omitempty"`
	// Only are the services that get new units; empty: all.
	Only []string `json:",omitempty"`
	// Separate asks for a copy that shares nothing with the original, as with --as.
	Separate bool
	// Volumes are those that the cluster has. A path that has its volume keeps it.
	Volumes      []string
	VolumePlaces map[string]VolumePlace `json:",omitempty"`
	Deployed     Deployed               `json:",omitzero"`
	// Confined asks for the units that a deployer would get, whoever the caller is.
	Confined bool `json:",omitempty"`
	// Declared is what labels may refer to; nil: no cluster was asked.
	Declared *declare.List `json:",omitempty"`
	// Scale overrides the number of replicas, by service.
	Scale map[string]int `json:",omitempty"`
	// Build asks to build the images that could also be pulled.
	Build bool `json:",omitempty"`
	// Home is the directory from which .build files name their contexts; empty: by absolute paths.
	Home string
	// ImageVolumes are by service. Only a cluster knows them.
	ImageVolumes map[string]ImageVolumes `json:",omitempty"`
}

// ImageVolumes are the paths that a service's image declares with VOLUME.
type ImageVolumes struct {
	Paths []string
	// Unkept are those of them for which the running service has no volume that lasts.
	Unkept []string
	// Unchanged says that nothing else would restart the service.
	Unchanged bool
	// StartTimeout is the TimeoutStartSec= of such a service, if its stored text has Notify=healthy.
	StartTimeout string `json:",omitempty"`
	// Added are those of Unkept that only a new image declares. Docker would not keep their content either.
	Added []string `json:",omitempty"`
}

// ServiceVolumes begins the names of the volumes that have none in a project's file.
func ServiceVolumes(project string) string { return project + imagemount.ServiceVolumeMark }

// Project is what clusterctl-compose writes to its standard output.
type Project struct {
	Name  string
	Units []Unit
	Files []File // that the units bundle
	Needs Needs
	// ExternalVolumes and ExternalSecrets have external: true, also those that no unit uses.
	ExternalVolumes []string `json:",omitempty"`
	ExternalSecrets []string `json:",omitempty"`
	// LeftOut are the DNS names of the services that a separate copy doesn't run.
	LeftOut []string `json:",omitempty"`
	// AsksDeployed says that the units depend on Deployed of the request.
	AsksDeployed bool `json:",omitempty"`
	// Unkept has, by service, the refusals of a plan that would end its containers.
	Unkept map[string][]string `json:",omitempty"`
	// Variables are those that a OneOff asks for, as NAME=value.
	Variables []string `json:",omitempty"`
	// Outline answers a Query.
	Outline *Outline `json:",omitempty"`
	// DroppedGuards are the guards of labels that a Route in x-cluster replaces by none.
	DroppedGuards []api.DroppedGuard `json:",omitempty"`
	// Plan says what becomes of paths, labels and variables.
	Plan []Decision
	// Warnings and Errors begin with their place. With errors, the units must not be used.
	Warnings, Errors []string
}

// Unit is a Quadlet file.
type Unit struct {
	File    string // its name
	Service string // that it runs; empty: none
	Text    []byte
	Places  []Place // of each line of Text
	// Variables have the values of the secrets of a .build file. They stay on this computer.
	Variables map[string]string `json:",omitempty"`
}

// File is a file or a directory beside the units.
type File struct {
	Path    string
	Mode    fs.FileMode
	Content []byte
}

// Decision is a line of the plan.
type Decision struct{ Kind, Text string }

// Place is a key of a compose file.
type Place struct {
	File string
	Line int    // 0: unknown
	Key  string // such as services.web.ports
}

func (p Place) String() string {
	text := p.File
	if p.Line > 0 {
		text = fmt.Sprintf("%s:%d", text, p.Line)
	}
	if p.Key != "" {
		text += ": " + p.Key
	}
	return text
}

// At returns the place that a line of the text comes from; for 0, that of the whole unit.
func (u *Unit) At(line int) Place {
	if line < 1 || line > len(u.Places) {
		line = 1
	}
	return u.Places[line-1]
}

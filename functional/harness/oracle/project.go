package oracle

import (
	"context"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
)

// home is the directory of a lab machine that has the projects.
const home = "/srv/oracle"

// Project is a compose file with the tree of files around it.
type Project struct {
	Name string
	Root string // absolute; it is copied to the first machine
	File string // relative to Root

	model   *types.Project
	foreign bool
}

// Load reads a project whose services run the probe. A file setup.sh beside it runs before the first step.
func Load(ctx context.Context, name, root, file string) (*Project, error) {
	logrus.SetOutput(io.Discard)
	p := &Project{Name: name, Root: root, File: file}
	options, err := cli.NewProjectOptions([]string{filepath.Join(root, file)}, cli.WithName(name),
		cli.WithEnv([]string{"HOME=/root", "USER=root", "PWD=" + p.dir()}), cli.WithEnvFiles(), cli.WithDotEnv, cli.WithDefaultProfiles(),
		cli.WithResolvedPaths(false), cli.WithoutEnvironmentResolution, cli.WithoutLabelsResolution, cli.WithResourceLoader(outside{root}))
	if err != nil {
		return nil, err
	}
	if p.model, err = options.LoadProject(ctx); err != nil {
		return nil, err
	}
	p.model = p.model.WithoutUnnecessaryResources()
	return p, nil
}

// outside refuses to include or extend a file that may be outside the project's tree.
type outside struct{ root string }

func (o outside) Accept(file string) bool {
	return !filepath.IsLocal(file) && !isBelow(file, o.root) || strings.ContainsAny(file, ":~")
}
func (outside) Dir(file string) string { return file }
func (outside) Load(_ context.Context, file string) (string, error) {
	return "", fmt.Errorf("%s is outside the project", file)
}

// dir is the compose file's directory on the machine.
func (p *Project) dir() string { return path.Join(home, p.Name, path.Dir(p.File)) }

// services returns the services in the order of their names.
func (p *Project) services() (all []types.ServiceConfig) {
	for _, name := range p.model.ServiceNames() {
		all = append(all, p.model.Services[name])
	}
	return all
}

// mount is something that a service mounts.
type mount struct {
	source, target string
	isPath         bool // the source is a path, not a name
	isTmpfs        bool
}

func (m mount) isOfMachine() bool {
	return m.isPath && (path.IsAbs(m.source) || strings.HasPrefix(m.source, "~"))
}

func (p *Project) mounts(s types.ServiceConfig) (all []mount) {
	for _, v := range s.Volumes {
		m := mount{v.Source, path.Join("/", v.Target), v.Type == types.VolumeTypeBind, v.Type == types.VolumeTypeTmpfs}
		if options := p.model.Volumes[v.Source].DriverOpts; strings.Contains(options["o"], "bind") {
			m.source, m.isPath = options["device"], true
		}
		all = append(all, m)
	}
	for _, from := range s.VolumesFrom {
		name, _, _ := strings.Cut(from, ":")
		var other types.ServiceConfig
		other.Volumes = p.model.Services[name].Volumes
		all = append(all, p.mounts(other)...)
	}
	for _, tmpfs := range s.Tmpfs {
		target, _, _ := strings.Cut(tmpfs, ":")
		all = append(all, mount{target: path.Clean(target), isTmpfs: true})
	}
	for _, secret := range s.Secrets {
		all = append(all, fileMount("/run/secrets", secret.Source, secret.Target))
	}
	for _, config := range s.Configs {
		all = append(all, fileMount("/", config.Source, config.Target))
	}
	for _, device := range s.Devices {
		all = append(all, mount{target: device.Target})
	}
	if s.Image == databaseImage {
		all = append(all, mount{target: imageVolume})
	}
	return all
}

func fileMount(dir, source, target string) mount {
	if target == "" {
		target = source
	}
	if !path.IsAbs(target) {
		target = path.Join(dir, target)
	}
	return mount{source: source, target: target}
}

// sources returns what a plan may call the mount that holds a file of a service.
func (p *Project) sources(service, file string) []string {
	var inner mount
	for _, m := range p.mounts(p.model.Services[service]) {
		if isBelow(file, m.target) && len(m.target) > len(inner.target) {
			inner = m
		}
	}
	switch clean := path.Clean(inner.source); {
	case !inner.isPath:
		return []string{inner.source}
	case filepath.IsLocal(clean) && clean != ".":
		return []string{"./" + clean}
	default:
		return []string{clean}
	}
}

// isBelow says whether a path is a directory, or inside it.
func isBelow(file, dir string) bool {
	return strings.HasPrefix(path.Clean(file)+"/", strings.TrimSuffix(dir, "/")+"/")
}

// isAwaited says whether a service waits for another with a condition.
func (p *Project) isAwaited(service, condition string) bool {
	for _, s := range p.model.Services {
		if s.DependsOn[service].Condition == condition {
			return true
		}
	}
	return false
}

// isJoined says whether another service uses a service's namespaces.
func (p *Project) isJoined(service string) bool {
	for _, s := range p.model.Services {
		byName := s.NetworkMode == types.ContainerPrefix+p.model.Services[service].ContainerName
		if byName || s.NetworkMode == types.ServicePrefix+service || s.Ipc == types.ServicePrefix+service {
			return true
		}
	}
	return false
}

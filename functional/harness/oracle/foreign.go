package oracle

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/google/go-containerregistry/pkg/name"
)

// Foreign reads a stranger's project, in which probes will replace all programs. Its error says
// why the project must be left out.
func Foreign(ctx context.Context, name, root, file string) (*Project, error) {
	p, err := Load(ctx, name, root, file)
	if err != nil {
		return nil, fmt.Errorf("it can't be read: %w", err)
	}
	p.foreign = true
	for _, file := range p.filesRead() {
		isInside := !path.IsAbs(file) && !strings.HasPrefix(file, "~") && filepath.IsLocal(path.Join(path.Dir(p.File), file))
		if !isInside && !isBelow(file, p.dir()) {
			return nil, fmt.Errorf("it reads a file outside its repository: %s", file)
		}
	}
	for _, v := range p.model.Volumes {
		if !slices.Contains([]string{"", "none", "bind", "tmpfs"}, v.DriverOpts["type"]) {
			return nil, fmt.Errorf("it mounts a server or a disk: %s", v.DriverOpts["type"])
		}
	}
	for _, network := range p.model.Networks {
		for _, pool := range network.Ipam.Config {
			if subnet, _ := netip.ParsePrefix(pool.Subnet); subnet.Addr().Is4() && !subnet.Addr().IsPrivate() {
				return nil, fmt.Errorf("it has public addresses, which the probe does not call: %s", subnet)
			}
		}
	}
	if slices.ContainsFunc(p.services(), p.reachesHost) {
		return nil, errors.New("it is privileged, or binds a device, /, /dev, /proc or /sys")
	}
	return p, nil
}

// reachesHost says whether a service would see parts of the kernel that a lab machine shares with its host.
func (p *Project) reachesHost(s types.ServiceConfig) bool {
	devices := len(s.Devices) + len(s.Gpus) + len(s.DeviceCgroupRules)
	if s.Deploy != nil && s.Deploy.Resources.Reservations != nil {
		devices += len(s.Deploy.Resources.Reservations.Devices)
	}
	bindsKernel := slices.ContainsFunc(p.mounts(s), func(m mount) bool {
		return m.isOfMachine() && slices.Contains([]string{"", "dev", "proc", "sys"}, topOf(m.source))
	})
	hasDevice := devices > 0 || s.Runtime == "nvidia"
	return s.Privileged || hasDevice || bindsKernel
}

// topOf returns the first directory of a machine's path.
func topOf(source string) string {
	top, _, _ := strings.Cut(path.Clean(strings.Replace(source, "~", "/root/", 1))[1:], "/")
	return top
}

// filesRead returns the paths that a client reads for the project.
func (p *Project) filesRead() (files []string) {
	for _, s := range p.model.AllServices() {
		files = append(files, s.LabelFiles...)
		for _, file := range s.EnvFiles {
			files = append(files, file.Path)
		}
		for _, m := range p.mounts(s) {
			if m.isPath && !m.isOfMachine() {
				files = append(files, m.source)
			}
		}
		for _, option := range s.SecurityOpt {
			if profile, ok := strings.CutPrefix(option, "seccomp"); ok {
				files = append(files, strings.TrimLeft(profile, ":="))
			}
		}
		if s.Build != nil {
			files = append(files, s.Build.Context, s.Build.Dockerfile)
		}
	}
	for _, secret := range p.model.Secrets {
		files = append(files, secret.File)
	}
	for _, config := range p.model.Configs {
		files = append(files, config.File)
	}
	return files
}

// image returns the name of the probe's image for a service. A service with docker's socket keeps
// the name of its repository, by which clusterctl recognizes it.
func (p *Project) image(s types.ServiceConfig) string {
	hasSocket := slices.ContainsFunc(p.mounts(s), func(m mount) bool { return strings.HasSuffix(m.source, "docker.sock") })
	if reference, err := name.ParseReference(s.Image); err == nil && hasSocket {
		return registry + reference.Context().RepositoryStr() + ":probe"
	}
	return plainImage
}

// replacements returns the keys that make a service run only the probe, and call no other host.
func (p *Project) replacements(s types.ServiceConfig) []string {
	command := "serve"
	if p.isAwaited(s.Name, types.ServiceConditionCompletedSuccessfully) {
		command = "ok"
	}
	lines := []string{"image: " + p.image(s), "build: !reset null", "entrypoint: [/probe]", "command: [" + command + "]"}
	replace := func(isNeeded bool, line string) {
		if isNeeded {
			lines = append(lines, line)
		}
	}
	hasCheck := s.HealthCheck != nil && !s.HealthCheck.Disable
	replace(hasCheck || p.isAwaited(s.Name, types.ServiceConditionHealthy),
		"healthcheck: !override {test: [CMD, /probe, ok], interval: 1m, start_period: 1m, start_interval: 1s}")
	replace(len(s.PreStart) > 0, "pre_start: !override [{command: [/probe, ok]}]")
	replace(len(s.PostStart) > 0, "post_start: !override [{command: [/probe, ok]}]")
	replace(len(s.PreStop) > 0, "pre_stop: !override [{command: [/probe, ok]}]")
	replace(s.Provider != nil, "provider: !reset null")
	replace(s.PullPolicy == types.PullPolicyBuild || s.PullPolicy == types.PullPolicyNever, "pull_policy: missing")
	replace(s.Platform != "", "platform: !reset null")
	replace(len(s.DNS) > 0, "dns: !override [127.0.0.1]")
	replace(s.Logging != nil, "logging: !override {driver: local}")
	return lines
}

// claims returns what no other project of a batch may use. They nest like paths.
func (p *Project) claims() (claims []string) {
	for _, s := range p.services() {
		if s.ContainerName != "" {
			claims = append(claims, "container/"+s.ContainerName)
		}
		for _, network := range p.model.Networks {
			for _, name := range p.names(s, s) {
				claims = append(claims, "network/"+network.Name+"/"+name)
			}
		}
		for _, m := range p.mounts(s) {
			isSystems := isBelow(m.source, "/etc") || strings.HasSuffix(m.source, ".sock")
			if m.isOfMachine() && !isSystems {
				claims = append(claims, path.Join("path", m.source))
			}
		}
	}
	for _, network := range p.model.Networks {
		if !network.External {
			claims = append(claims, "network/"+network.Name)
		}
		for _, pool := range network.Ipam.Config {
			if subnet, err := netip.ParsePrefix(pool.Subnet); err == nil {
				claims = append(claims, fmt.Sprint("subnet/", subnet.Addr().AsSlice()[:2]))
			}
		}
	}
	for _, volume := range p.model.Volumes {
		claims = append(claims, "volume/"+volume.Name)
	}
	return claims
}

// Batches divides projects into groups that don't disturb each other, with about servicesMax services at most.
func Batches(projects []*Project, servicesMax int) (batches [][]*Project) {
	claims := map[*Project][]string{}
	for _, p := range projects {
		claims[p] = p.claims()
		i := slices.IndexFunc(batches, func(batch []*Project) bool {
			services := len(p.model.Services)
			for _, other := range batch {
				services += len(other.model.Services)
				if overlap(claims[p], claims[other]) {
					return false
				}
			}
			return services <= servicesMax
		})
		if i < 0 {
			i, batches = len(batches), append(batches, nil)
		}
		batches[i] = append(batches[i], p)
	}
	return batches
}

func overlap(some, others []string) bool {
	return slices.ContainsFunc(some, func(a string) bool {
		return slices.ContainsFunc(others, func(b string) bool { return isBelow(a, b) || isBelow(b, a) })
	})
}

package isolate

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/run"
)

// kept are the flags that only describe the inside of a container. All others are left out.
var kept = strings.Fields(`env env-file env-host entrypoint workdir user group-add hostname tz init stop-signal tmpfs read-only
	read-only-tmpfs shm-size cap-add cap-drop security-opt userns sysctl systemd secret add-host no-healthcheck
	health-cmd health-timeout health-start-period health-start-interval`)

// Container is a command that runs a container.
type Container struct {
	program string
	flags   []string
	volumes []run.Volume
	rest    []string // the image and its command
}

// Read takes a command as systemd has it: with its specifiers replaced, but not its variables.
func Read(argv []string) (*Container, error) {
	verb := slices.Index(argv, "run")
	if verb < 1 || !slices.Contains([]string{"nsrun", "docker", "podman"}, path.Base(argv[0])) {
		return nil, errors.New("its ExecStart= does not run a container itself; call docker, podman or nsrun there, without a shell or a script")
	}
	c := &Container{program: argv[0]}
	var err error
	if c.rest, err = run.Parse(argv[verb+1:], false, run.Value, c.add); err != nil {
		return nil, err
	}
	// $WORDS may stand for flags, and so for the live volume.
	if len(c.rest) == 0 || strings.HasPrefix(c.rest[0], "$") && !strings.HasPrefix(c.rest[0], "${") {
		return nil, errors.New("a variable in its ExecStart= may hide flags; write ${IMAGE} for an image")
	}
	return c, nil
}

func (c *Container) add(g run.Given) (err error) {
	f, v, tmpfs := run.Find(g.Name), run.Volume{}, run.Tmpfs{}
	switch {
	case f == nil || f.Name == "rootfs" || f.Name == "volumes-from":
		return fmt.Errorf("its container has %s, which a check can't repeat", g.As)
	case (f.Name == "volume" || f.Name == "mount") && strings.Contains(g.Value, "$"):
		return fmt.Errorf("a variable hides what %s=%s mounts", g.As, g.Value)
	case f.Name == "volume":
		v, err = run.Reader{}.Volume(g.Value)
	case f.Name == "mount":
		v, tmpfs, err = run.Reader{}.Mount(g.Value)
	case !slices.Contains(kept, f.Name):
		return nil
	}
	switch {
	case v.Target != "" && v.Image == "" && !v.There && tmpfs.Target == "":
		c.volumes = append(c.volumes, v)
	case g.Has:
		c.flags = append(c.flags, "--"+f.Name+"="+g.Value)
	default:
		c.flags = append(c.flags, "--"+f.Name)
	}
	return err
}

// Image is as it is written.
func (c *Container) Image() string { return c.rest[0] }

// HasHealthCommand says that the unit has a health check of its own.
func (c *Container) HasHealthCommand() bool {
	return slices.ContainsFunc(c.flags, func(flag string) bool { return strings.HasPrefix(flag, "--health-cmd=") })
}

// Volumes returns the named volumes, as they are written.
func (c *Container) Volumes() (names []string) {
	for _, v := range c.volumes {
		if v.Name != "" {
			names = append(names, v.Name)
		}
	}
	return names
}

// Commands returns the command that starts the second container, and is ready once that is healthy,
// and the command that removes it. Named volumes are replaced by dirs; those without one are empty.
// sockets lists those below a path of the machine, relative to it; each is hidden.
func (c *Container) Commands(name string, dirs map[string]string, sockets func(source string) []string) (start, remove []string) {
	start = append([]string{c.program, "run", "--name=" + name, "--rm", "--replace", "--network=none", "--pull=never", "--sdnotify=healthy", "--health-interval=2s"}, c.flags...)
	var masks []string
	for _, v := range c.volumes {
		if source := path.Clean(v.Source) + "/"; strings.HasPrefix(source, "/run/") || strings.HasPrefix(source, "/var/run/") {
			v.Source = "" // the sockets of other services work in a read-only mount, too
		}
		if v.Source != "" {
			for _, socket := range sockets(path.Join(v.Source, v.SubPath)) {
				if socket == "." {
					v.Source, v.SubPath = "/dev/null", ""
				} else {
					masks = append(masks, "--volume=/dev/null:"+strings.ReplaceAll(path.Join(v.Target, socket), "$", "$$")+":ro")
				}
			}
		}
		mount, source := v.Target, dirs[v.Name]+v.Source
		if source != "" && v.SubPath != "" { // not as one path: a link in the volume could lead anywhere
			start = append(start, fmt.Sprintf("--mount=type=bind,source=%s,subpath=%s,target=%s,readonly=%t", source, v.SubPath, v.Target, v.Source != "" || v.ReadOnly))
			continue
		}
		if source != "" {
			mount = source + ":" + v.Target
		}
		if v.Source != "" || v.ReadOnly && mount != v.Target {
			mount += ":ro"
		}
		start = append(start, "--volume="+mount)
	}
	return slices.Concat(start, masks, c.rest), []string{c.program, "rm", "--force", "--volumes", name}
}

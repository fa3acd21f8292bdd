package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	docker "github.com/clusterd/clusterd/unit/run"
)

func (a *app) run(args []string) error {
	o := &runOptions{}
	rest, err := parseRun(o, args)
	if err != nil {
		return err
	}
	if o.isOneOff() {
		return a.runOneOff(o, rest)
	}
	return a.runParsed(o, rest)
}

func (a *app) runParsed(o *runOptions, rest []string) (err error) {
	o.splitEntrypoint()
	if err := a.resumeUnit(o); err != nil {
		return err
	}
	if err := setUpPod(a.dir, o); err != nil {
		return err
	}
	if err := errors.Join(a.networks().findAll(o), runtime.IgnoreReloadSignals()); err != nil {
		return err
	}
	o.spec.ID = store.NewID()
	if o.spec.Name == "" {
		o.spec.Name = o.spec.ID[:12]
	}
	var img *image.Image
	switch {
	case o.spec.Hold && (len(rest) > 0 || o.spec.RootFS != ""):
		return usageError{errors.New("--infra: it has no image and runs no program; leave them out")}
	case o.spec.Hold:
		if o.spec.RootFS, err = a.dir.HoldingRoot(); err != nil {
			return err
		}
		rest = []string{"pod"}
	case o.spec.RootFS == "":
		if len(rest) == 0 {
			return usageError{fmt.Errorf("no image; write: %s run [FLAG…] IMAGE [COMMAND…]", a.name)}
		}
		o.spec.Image, rest = rest[0], rest[1:]
		if img, err = a.images().toRun(o); err != nil {
			return err
		}
	}
	a.chooseNetwork(o)
	code, err := a.start(o, img, rest)
	if err != nil {
		return err
	}
	if code != 0 {
		runtime.EndLike(code)
		return exitError(code)
	}
	return nil
}

// start runs what the flags say, in an image or without one.
func (a *app) start(o *runOptions, img *image.Image, command []string) (code int, err error) {
	if err := o.complete(a.dir, img, command); err != nil {
		return 0, err
	}
	mounted, err := a.images().toMount(o)
	if err != nil {
		return 0, err
	}
	for _, note := range o.notes {
		fmt.Fprintf(a.stderr, "%s: run: note: %s\n", a.name, note)
	}
	if err := errors.Join(a.links(o), a.dir.ShareNetwork(&o.spec), a.dir.ShareMemory(&o.spec)); err != nil {
		return 0, err
	}
	a.inherit(&o.spec, o.continuity)
	for _, p := range o.networking.publish {
		if why := o.discarded(p); why != "" {
			fmt.Fprintf(a.stderr, "%s: run: warning: --publish=%s is discarded: %s\n", a.name, p, why)
		}
	}
	o.spec.FollowLinks()
	host := runtime.InspectHost(o.spec.Masked...)
	if err := a.terminal(&o.spec, host.HandOver); err != nil {
		return 0, err
	}
	if host.HandOver && slices.Contains(o.spec.Labels, docker.OpenStdin) {
		if err := keepOpen(0); err != nil {
			return 0, err
		}
	}
	plan, err := runtime.Make(o.spec, host)
	if err != nil {
		return 0, err
	}
	if o.explain {
		fmt.Fprint(a.stdout, plan)
		return 0, nil
	}
	a.dir.UseLeases(mountLeases{leases{a.store, img}, mounted})
	if o.spec.Network == runtime.NetworkBridge {
		a.dir.UseNetwork(&connector{networks: string(a.networks().definitions())})
	}
	a.dir.UseReader(dialReader)
	undo, err := o.writeID()
	if err != nil {
		return 0, err
	}
	if o.replace {
		if err := a.replace(o.spec.Name); err != nil {
			// The name may be free all the same, as when only the trash can't be emptied. If not, Run says so.
			fmt.Fprintf(a.stderr, "%s: run: warning: --replace: %v\n", a.name, err)
		}
	}
	a.ensureChecker(o.spec)
	code, err = a.dir.Run(plan)
	if err == nil && plan.HandOver && o.spec.Awaited {
		err = a.awaitHealthy(o.spec)
	}
	if o.spec.Network == runtime.NetworkBridge && (err != nil || !plan.HandOver) {
		a.leaveBridge(o.spec.ID) // it has ended
	}
	if err != nil {
		undo()
		return 0, fmt.Errorf("%s: %w", o.spec.Name, err)
	}
	if o.spec.Hold && !plan.HandOver {
		return code, a.endWith(o.spec.Name, a.killNow)
	}
	return code, nil
}

// complete fills in what the flags leave to the image, to files and to systemd.
func (o *runOptions) complete(dir *runtime.Dir, img *image.Image, command []string) error {
	s := &o.spec
	if err := o.check(); err != nil {
		return err
	}
	var config image.Config
	if img != nil {
		s.Digest, s.Layers, config = string(img.Digest), img.Layers, img.Config
	}
	if rest, ok := strings.CutSuffix(s.RootFS, ":O"); ok {
		s.RootFS, s.RootOverlay = rest, true
	}
	if s.RootFS != "" {
		if info, err := os.Stat(s.RootFS); err != nil || !info.IsDir() {
			return fmt.Errorf("--rootfs=%s: no such directory", s.RootFS)
		}
		// In this order: the working directory's name may lead through links, too.
		abs, err := filepath.Abs(s.RootFS)
		if err == nil {
			s.RootFS, err = filepath.EvalSymlinks(abs)
		}
		if err != nil {
			return fmt.Errorf("--rootfs=%s: %w", s.RootFS, err)
		}
	}
	o.volumesOfImage = config.Volumes
	s.Argv = argv(config, o.entrypoint, command)
	s.HostIDs, s.OwnIDs = o.userns == "host", o.userns == "auto" || o.userns == "private"
	s.StopTimeout = o.stopAfter
	if s.WorkDir == "" {
		s.WorkDir = workDir(config)
	}
	s.User = cmp.Or(s.User, config.User)
	s.StopSignal = cmp.Or(s.StopSignal, config.StopSignal)
	if s.HostUTS && s.Hostname != "" {
		return usageError{errors.New("--hostname: with --uts=host the name is the machine's; leave one of the two out")}
	}
	if (s.HostUTS || s.Network == runtime.NetworkHost) && s.Hostname == "" {
		s.Hostname, _ = os.Hostname()
	}
	if err := o.healthCheck(config.Healthcheck); err != nil {
		return err
	}
	var err error
	if s.Env, err = o.environment(config.Env); err != nil {
		return err
	}
	if err := o.readSecrets(); err != nil {
		return err
	}
	dir.UseSecrets(s.SecretEnv.Fill)
	if err := o.mounts(dir); err != nil { // devices may add variables
		return err
	}
	if err := o.parseHostFlags(); err != nil {
		return err
	}
	if err := o.ports(config); err != nil {
		return err
	}
	o.prepareInit()
	return o.fromSystemd()
}

func (o *runOptions) check() error {
	s := &o.spec
	switch o.userns {
	case "", "host", "auto", "private":
	default:
		return usageError{fmt.Errorf("--userns=%s: use host, or leave it out for a separate id range", o.userns)}
	}
	switch o.notify {
	case "", "conmon", "container", "healthy":
	default:
		return usageError{fmt.Errorf("--sdnotify=%s: use conmon (the default), container or healthy", o.notify)}
	}
	if err := o.checkNetwork(); err != nil {
		return err
	}
	if s.StopSignal != "" {
		if _, err := runtime.ParseSignal(s.StopSignal); err != nil {
			return usageError{fmt.Errorf("--stop-signal: %w", err)}
		}
	}
	for _, l := range s.Labels {
		if l == "" || l[0] == '=' {
			return usageError{fmt.Errorf("--label=%s: a label needs a name", l)}
		}
	}
	return nil
}

// argv is docker's rule: a given entry point drops the image's command, too, and an
// image's entry point that is one empty word counts as none.
func argv(config image.Config, entrypoint, command []string) []string {
	if entrypoint != nil {
		return append(append([]string{}, entrypoint...), command...)
	}
	if len(command) == 0 {
		command = config.Cmd
	}
	if len(config.Entrypoint) == 1 && config.Entrypoint[0] == "" {
		return command
	}
	return append(append([]string{}, config.Entrypoint...), command...)
}

// splitEntrypoint splits an entry point that is a JSON list, such as ["/bin/sh","-c"],
// as podman does. Anything else is a program's name.
func (o *runOptions) splitEntrypoint() {
	var words []string
	if len(o.entrypoint) == 1 && strings.HasPrefix(o.entrypoint[0], "[") && json.Unmarshal([]byte(o.entrypoint[0]), &words) == nil {
		o.entrypoint = words
	}
}

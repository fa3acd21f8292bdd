package pull

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// pullsMax is how many images are pulled at once.
const pullsMax = 4

// NewPuller returns a Puller that runs `nsrun pull`, in a service of its
// own: the daemon's service may not write where images are. Units that want the same
// image by the same way share a pull. A pull that is given up is stopped;
// the next one resumes from what it got.
func NewPuller(nsrun string) Puller {
	p := &puller{
		have: have, digest: digest, own: os.Environ(), slots: make(chan struct{}, pullsMax), flights: map[pullRequest]*flight{},
		run: func(ctx context.Context, o pullRequest, progress func(string)) error {
			return runPull(ctx, nsrun, o, progress)
		},
	}
	return p.pull
}

type puller struct {
	have   func(ref string) bool
	digest func(ref string) string // empty: it is not from a registry
	run    func(ctx context.Context, o pullRequest, progress func(string)) error
	own    []string // the daemon's environment
	slots  chan struct{}

	mu      sync.Mutex
	flights map[pullRequest]*flight // the last begun for each
}

// pullRequest is an image and the way to it.
type pullRequest struct {
	ref string
	env string // NAME=VALUE, a zero byte between two
}

// pullEnvironment says where the network is and where logins are: as the daemon's environment has
// it, unless the unit's environment overrides it. The two ways to write a proxy's name
// count as one here, so that the unit's setting wins whichever it uses.
func pullEnvironment(own, units []string) string {
	way := map[string]string{}
	for _, env := range [][]string{own, units} {
		set := map[string]string{}
		for _, entry := range env {
			switch name, _, _ := strings.Cut(entry, "="); name {
			case "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy", "REGISTRY_AUTH_FILE", "DOCKER_CONFIG":
				set[name] = entry
			}
		}
		for name := range set {
			delete(way, strings.ToUpper(name))
			delete(way, strings.ToLower(name))
		}
		maps.Copy(way, set)
	}
	return strings.Join(slices.Sorted(maps.Values(way)), "\x00")
}

// flight is one pull and the callers that wait for it.
type flight struct {
	cancel  context.CancelFunc // when nobody waits any longer
	done    chan struct{}
	err     error
	begun   bool // the registry may have been asked already
	waiting map[int]func(string)
	next    int
}

func (p *puller) pull(ctx context.Context, ref string, refresh bool, env []string, progress func(string)) (digest string, err error) {
	if refresh || !p.have(ref) {
		err = p.fetch(ctx, ref, refresh, env, progress)
	}
	if err != nil {
		return "", err
	}
	return p.digest(ref), nil
}

func (p *puller) fetch(ctx context.Context, ref string, refresh bool, env []string, progress func(string)) error {
	o := pullRequest{ref: ref, env: pullEnvironment(p.own, env)}
	f, i := p.join(ctx, o, refresh, progress)
	select {
	case <-f.done:
		return f.err
	case <-ctx.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(f.waiting, i)
		if len(f.waiting) == 0 {
			f.cancel()
			if p.flights[o] == f {
				delete(p.flights, o)
			}
		}
		return ctx.Err()
	}
}

// join takes part in a suitable pull, or begins one. A caller that wants what the
// registry has now can't use a pull that has already asked it.
func (p *puller) join(ctx context.Context, o pullRequest, refresh bool, progress func(string)) (*flight, int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.flights[o]
	if f == nil || refresh && f.begun {
		before := f
		flying, cancel := context.WithCancel(context.WithoutCancel(ctx))
		f = &flight{cancel: cancel, done: make(chan struct{}), waiting: map[int]func(string){}}
		p.flights[o] = f
		go p.fly(flying, o, f, before)
	}
	f.next++
	f.waiting[f.next] = progress
	return f, f.next
}

// fly ends with ctx, or when the pull does. It begins after the previous pull of
// the same order.
func (p *puller) fly(ctx context.Context, o pullRequest, f, before *flight) {
	defer f.cancel()
	if before != nil {
		select {
		case <-before.done:
		case <-ctx.Done():
		}
	}
	select {
	case p.slots <- struct{}{}:
		p.mu.Lock()
		f.begun = true
		p.mu.Unlock()
		f.err = p.run(ctx, o, func(line string) { p.broadcast(f, line) })
		<-p.slots
	case <-ctx.Done():
		f.err = ctx.Err()
	}
	p.mu.Lock()
	if p.flights[o] == f {
		delete(p.flights, o)
	}
	p.mu.Unlock()
	close(f.done)
}

func (p *puller) broadcast(f *flight, line string) {
	p.mu.Lock()
	var all []func(string)
	for _, progress := range f.waiting {
		all = append(all, progress)
	}
	p.mu.Unlock()
	for _, progress := range all {
		progress(line)
	}
}

// pullCommand runs nsrun pull with flags. env is a file with variables; empty: there are none.
func pullCommand(ctx context.Context, nsrun, ref, env string, flags ...string) *exec.Cmd {
	service := tools.Service{Prefix: "clusterd-pull-", Description: "Pull of image " + ref,
		Flags: []string{"--uid=0", "--setenv=" + exitcause.Request}} // with --uid comes HOME, where logins are kept
	if env != "" {
		service.Flags = append(service.Flags, "--property=EnvironmentFile="+env)
	}
	return service.Command(ctx, slices.Concat([]string{nsrun, "pull"}, flags, []string{ref})...)
}

// envFile puts variables where systemd can read them, and other users can't: a proxy's
// password may be among them, and everybody sees arguments and a unit's Environment=.
// It is a file in memory, so nothing is left of it, whatever happens.
func envFile(env string) (*os.File, error) {
	fd, err := unix.MemfdCreate("clusterd-pull", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make a file in memory: %w", err)
	}
	f := os.NewFile(uintptr(fd), fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd))
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", "$", `\$`)
	for entry := range strings.SplitSeq(env, "\x00") {
		name, value, _ := strings.Cut(entry, "=")
		if _, err := fmt.Fprintf(f, "%s=\"%s\"\n", name, quote.Replace(value)); err != nil {
			f.Close()
			return nil, err
		}
	}
	return f, nil
}

func runPull(ctx context.Context, nsrun string, o pullRequest, progress func(string), flags ...string) error {
	env := ""
	if o.env != "" {
		f, err := envFile(o.env)
		if err != nil {
			return err
		}
		defer f.Close()
		env = f.Name()
	}
	cmd := pullCommand(ctx, nsrun, o.ref, env, flags...)
	out := &lastLine{each: progress}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, &exit) && out.last != "":
		// The caller knows what was to be pulled.
		message := strings.TrimPrefix(strings.TrimPrefix(out.last, "nsrun: "), "pull "+o.ref+": ")
		return exitcause.Read(exit.ExitCode(), errors.New(message))
	case err != nil:
		return fmt.Errorf("run %s pull: %w", nsrun, err)
	}
	return nil
}

// have says whether an image is on this machine and complete.
func have(ref string) bool {
	store, err := image.Open(image.Dir)
	if err != nil {
		return false
	}
	_, err = store.Resolve(ref)
	return err == nil && !store.NeedsVerdict(ref)
}

// digest is what its registry calls an image that is here; see image.Store.Pulled.
func digest(ref string) string {
	store, err := image.Open(image.Dir)
	if err != nil {
		return ""
	}
	return string(store.Pulled(ref))
}

// lastLine reports each line that is written to it and keeps the last.
type lastLine struct {
	each func(string)
	last string
	rest []byte
}

const lineMax = 1 << 10 // bytes; a longer line is reported in pieces

func (l *lastLine) Write(p []byte) (int, error) {
	l.rest = append(l.rest, p...)
	for {
		end := bytes.IndexByte(l.rest, '\n')
		if end < 0 && len(l.rest) < lineMax {
			return len(p), nil
		}
		if end < 0 {
			end = len(l.rest) - 1
		}
		if line := strings.TrimSpace(strings.ToValidUTF8(string(l.rest[:end+1]), "?")); line != "" {
			l.last = line
			l.each(line)
		}
		l.rest = l.rest[end+1:]
	}
}

package runtime

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/apparmor"
	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// A createContainer hook is a program of the machine that changes the container's files: it needs
// both in sight. So with hooks the child puts its root into the bundle, mounts everything in a
// chroot, and pivots only after these hooks. It pauses for them, and again for startContainer hooks.
// Only after that is the child recorded, since an exec would join the machine's files, and handed
// over, since systemd would kill nsrun before a hook's error is printed.
type (
	// The parent's steps.
	awaitPause   struct{}
	resume       struct{ Last bool }
	awaitProgram struct{}
	runHook      struct{ Hook *Hook }

	// The child's steps.
	enterBundle struct{ Root string }
	leaveBundle struct{}
	pause       struct{}
)

func (awaitPause) String() string    { return "wait until the new process pauses" }
func (resume) String() string        { return "let the new process go on" }
func (awaitProgram) String() string  { return "wait until the program runs" }
func (s runHook) String() string     { return "run " + s.Hook.String() }
func (s enterBundle) String() string { return "mount the root on " + s.Root + ", and chroot to it" }
func (leaveBundle) String() string   { return pivot{}.String() }
func (pause) String() string         { return "pause for hooks; end of file means exit" }

func (s *Spec) hookSteps(stages ...Stage) (steps []Step) {
	for _, stage := range stages {
		for i := range s.Hooks {
			if s.Hooks[i].Stage == stage {
				steps = append(steps, runHook{&s.Hooks[i]})
			}
		}
	}
	return steps
}

func (s *Spec) checkHooks(host Host, caps capSet) error {
	for _, h := range s.Hooks {
		switch {
		case !host.Root:
			return fmt.Errorf("%s: hooks need root; start the container as root", h)
		case !path.IsAbs(h.Path):
			return fmt.Errorf("%s: its path must begin with a slash; correct its CDI file", h)
		case h.Stage == StartContainer && s.HostIDs && caps.has(unix.CAP_SYS_PTRACE):
			return fmt.Errorf("%s: a program of the image could take over nsrun; leave out SYS_PTRACE, or --network=host and --userns=host", h)
		}
	}
	return nil
}

// releaseSteps are the parent's steps that let the child run its program.
func (p *Plan) releaseSteps() []Step {
	s := &p.Spec
	handOver, terminal := []Step{writeState{}}, []Step(nil)
	if p.HandOver {
		handOver = append(handOver, announce{})
	}
	if s.TTY {
		terminal = []Step{takeTerminal{}}
	}
	if len(s.Hooks) == 0 {
		return slices.Concat(handOver, []Step{openGate{}}, terminal)
	}
	steps := slices.Concat(
		[]Step{makeBundle{}, openGate{}, awaitPause{}}, s.hookSteps(Prestart, CreateRuntime, CreateContainer),
		[]Step{resume{}, awaitPause{}}, s.hookSteps(StartContainer),
		handOver, []Step{resume{Last: true}}, terminal,
	)
	if after := s.hookSteps(Poststart); len(after) > 0 {
		steps = slices.Concat(steps, []Step{awaitProgram{}}, after)
	}
	return steps
}

// releases says whether the program may run once a step is done.
func (p *Plan) releases(step Step) bool {
	switch step := step.(type) {
	case openGate:
		return len(p.Spec.Hooks) == 0
	case resume:
		return step.Last
	}
	return false
}

// receive waits for the child's next message; false means that it has closed the gate.
func (l *launch) receive() (bool, error) {
	for {
		n, err := unix.Read(l.gate, make([]byte, 1))
		if err != unix.EINTR {
			return n > 0, os.NewSyscallError("wait for the new process", err)
		}
	}
}

func (l *launch) awaitPause() error {
	paused, err := l.receive()
	if err == nil && !paused {
		return errors.New("run hooks: the new process has ended")
	}
	return err
}

func (l *launch) runHook(h Hook) error {
	p, id := l.plan, l.plan.Spec.ID
	state := hookState{Version: ociVersion, ID: id, Status: "creating", PID: l.pid, Bundle: bundleDir(id)}
	steps := []Step{forkInto{}}
	if h.Stage == CreateContainer || h.Stage == StartContainer {
		// The user namespace comes last: it need not own the others.
		state.PID, steps = 1, []Step{openProc{}, joinNamespaces{strings.Fields("mnt pid ipc uts net cgroup")}}
		if p.UserNS {
			steps = append(steps, joinNamespaces{[]string{"user"}}, becomeRoot{Groups: true})
		}
		steps = append(steps, hideMemory{}, ownKeys{}, forkInto{})
	}
	profile := ""
	switch h.Stage {
	case StartContainer:
		profile = p.Spec.AppArmor
		if profile != "" {
			steps = append(steps, enterAppArmor{profile})
		}
		// No descriptor of the machine's may be left for the image's links to lead to.
		steps = append(steps, closeAll{})
		state.Status, steps = "created", append(steps, lockDown(p.Spec.Security, p.Caps, becomeUser{p.Spec.User, true})...)
	case Poststart:
		state.Status = "running"
	}
	err := apparmor.StartFor(profile, func() error {
		return h.run(state, inputs{target: l.pidfd, message: l.message, filter: l.filter}, steps...)
	})
	if err != nil && h.Stage == Poststart {
		if p.HandOver { // systemd may kill us as soon as the container has ended
			fmt.Fprintf(os.Stderr, "nsrun: run %s: ending the container: %v\n", p.Spec.Name, err)
		}
		unix.PidfdSendSignal(l.pidfd, unix.SIGKILL, nil, 0)
	}
	return err
}

// closeAll closes descriptors now; closeFiles leaves that to execve.
type closeAll struct{}

func (closeAll) String() string { return "close all descriptors but the standard ones" }

func (s closeAll) compile(b *builder, in *inputs) {
	b.Call(s.String(), unix.SYS_CLOSE_RANGE, 3, uint64(^uint32(0)), 0)
}

func (s enterBundle) compile(b *builder, in *inputs) {
	const directory = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC
	what, root := s.String(), b.Cell("root")
	b.CallInto(b.Cell("machine's root"), what, unix.SYS_OPENAT, unix.AT_FDCWD, "/", directory)
	b.Call(what, unix.SYS_MOVE_MOUNT, root, "", unix.AT_FDCWD, s.Root, unix.MOVE_MOUNT_F_EMPTY_PATH)
	b.Call(what, unix.SYS_FCHDIR, root)
	b.Call(what, unix.SYS_CHROOT, ".")
	b.CallInto(b.Cell("/"), what, unix.SYS_OPENAT, unix.AT_FDCWD, "/", directory)
}

func (leaveBundle) compile(b *builder, in *inputs) {
	const what = "leave the chroot"
	machine := b.Cell("machine's root")
	b.Call(what, unix.SYS_FCHDIR, machine)
	b.Call(what, unix.SYS_CHROOT, ".")
	b.Call(what, unix.SYS_CLOSE, machine)
	b.pivotRoot()
}

func (s pause) compile(b *builder, in *inputs) {
	b.Call(s.String(), unix.SYS_SENDTO, in.gate, ".", 1, unix.MSG_NOSIGNAL, 0, 0).Flags = rawcall.Quiet
	b.Call(s.String(), unix.SYS_READ, in.gate, b.Bytes(make([]byte, 1)), 1).Flags = rawcall.NonZero | rawcall.Quiet
}

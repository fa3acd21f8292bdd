package main

import (
	"fmt"
	"hash/fnv"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/image/starttimeout"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/continuity"
)

// resumeUnit reads the cluster's settings for the unit that nsrun runs in, and slows its crash loop down.
func (a *app) resumeUnit(o *runOptions) (err error) {
	o.spec.Unit = ownUnit()
	if o.spec.Unit == "" {
		return nil
	}
	o.continuity, err = continuity.System.Settings(o.spec.Unit)
	if err != nil {
		return fmt.Errorf("read the cluster's settings for %s: %w", o.spec.Unit, err)
	}
	if err := a.pauseAfterCrashes(o.spec.Unit, o.continuity); err != nil {
		fmt.Fprintf(a.stderr, "%s: run: warning: its restarts are not slowed down: %v\n", a.name, err)
	}
	return nil
}

// inherit gives a container the host name and the files of its unit's earlier runs.
func (a *app) inherit(s *runtime.Spec, from continuity.Settings) {
	if from.HostName == "" {
		return
	}
	isMain := from.Container == "" || from.Container == s.Name
	canKeep := len(s.Layers) > 0 && runtime.Root()
	name := from.HostName
	if runsBesideAnother(a.dir, s, name) {
		hash := fnv.New64a()
		hash.Write([]byte(s.Name + "/" + name))
		name = fmt.Sprintf("%016x", hash.Sum64())[:len(name)]
	} else if from.Version != "" && isMain && canKeep {
		s.KeptLayer = a.dir.KeptLayers().Dir(s.Unit, from.Version, s.Layers)
	}
	if s.Hostname == "" { // it has neither a name of its own, nor its pod's or the machine's
		s.Hostname = name
	}
	if i := slices.Index(s.Env, "HOSTNAME="+s.ID[:12]); i >= 0 {
		s.Env[i] = "HOSTNAME=" + s.Hostname
	}
}

// runsBesideAnother says whether another container of the unit has its host name. Only a container
// that a script starts has to read the records for that.
func runsBesideAnother(dir *runtime.Dir, s *runtime.Spec, hostName string) bool {
	if os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()) {
		return os.Getenv("MAINPID") != "" // as in ExecStartPost=
	}
	own, _ := dir.OfUnit(s.Unit) // the start reports a directory that can't be read
	return slices.ContainsFunc(own.Containers, func(c *runtime.Container) bool {
		return c.Live != nil && c.Name != s.Name && c.Details.Hostname == hostName
	})
}

// pauseAfterCrashes does what RestartSteps= does from systemd 254 on. The pause is part of the
// start, so the signal of a stop or restart ends it at once.
func (a *app) pauseAfterCrashes(unit string, s continuity.Settings) error {
	if s.PromptRestarts == 0 {
		return nil
	}
	crashes := continuity.System.Crashes(unit)
	if crashes.Remaining(s, time.Now()) == 0 {
		return nil
	}
	const properties = "--property=MainPID,ActiveState,NRestarts,TimeoutStartUSec"
	shown, err := exec.Command("systemctl", "show", properties, "--", unit).Output()
	if err != nil {
		return fmt.Errorf("systemctl show %s: %w", unit, err)
	}
	socket := os.Getenv("NOTIFY_SOCKET")
	crashes.Count = min(crashes.Count, pausableRestarts(string(shown), os.Getpid(), socket != ""))
	length := crashes.Remaining(s, time.Now())
	if length == 0 {
		return nil
	}
	// A new status also makes the agent look at the pause. A job has no socket, and is shown as starting.
	setStatus := func(text string) { _ = runtime.NotifySystemd(socket, os.Getpid(), "STATUS="+text) }
	defer setStatus("")
	announce := sync.OnceFunc(func() {
		text := fmt.Sprintf("it has ended %d times in a row; the next start is in %.0f s", crashes.Count, length.Seconds())
		if s.Version != "" {
			text += "; if a file of an earlier run is in its way, discard its files outside volumes: clusterctl compose up -d --force-recreate SERVICE"
		}
		fmt.Fprintf(a.stderr, "%s: run: note: %s\n", a.name, text)
		setStatus(text)
	})
	timeout := starttimeout.New()
	return continuity.System.Pause(unit, length, socket != "", func() {
		timeout.Extend()
		announce()
	})
}

// pausableRestarts reads from systemctl show how often systemd has restarted the unit by itself.
// It is 0 if the process must not pause: the unit would count as running, or its start would time out.
func pausableRestarts(shown string, pid int, extendsTimeout bool) int {
	property := map[string]string{}
	for line := range strings.Lines(shown) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		property[name] = value
	}
	isAwaited := property["MainPID"] == strconv.Itoa(pid) && property["ActiveState"] == "activating"
	hasTime := extendsTimeout || property["TimeoutStartUSec"] == "infinity"
	if !isAwaited || !hasTime {
		return 0
	}
	restarts, _ := strconv.Atoi(property["NRestarts"])
	return restarts
}

// countCrash notes the end of a unit's run, from its ExecStopPost=. code is as from [exitOfUnit].
func countCrash(unit string, own []*runtime.Container, code int) error {
	exit := continuity.Exit{At: time.Now(), Result: os.Getenv("SERVICE_RESULT"), Status: max(code, 0)}
	if exit.Result == "" || !runtime.Root() {
		return nil
	}
	s, err := continuity.System.Settings(unit)
	if err != nil || s.PromptRestarts == 0 {
		return err
	}
	if os.Getenv("EXIT_CODE") != "exited" {
		exit.Status = max(code-runtime.ExitSignal, 0)
	}
	var ran time.Duration // a start that has failed leaves no container
	for _, c := range own {
		if c.Invocation == os.Getenv("INVOCATION_ID") {
			ran = max(ran, exit.At.Sub(c.Created))
		}
	}
	return continuity.System.SetCrashes(unit, continuity.System.Crashes(unit).After(s, exit, ran))
}

// removeKept deletes the writable layer of a unit that has left the machine. clusterd calls it.
func (a *app) removeKept(units []string) error {
	for _, unit := range units {
		if err := a.dir.KeptLayers().Remove(unit); err != nil {
			return err
		}
	}
	return nil
}

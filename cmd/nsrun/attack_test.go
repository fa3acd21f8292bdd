package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestExecAttack: a container's root, with all the rights nsrun can give,
// waits for processes that join the container, and gets hold of nothing of nsrun's
// and no right it doesn't have itself; nsrun's file stays as it is.
//
// With a user namespace it can't even look at them. Without one, and with
// SYS_PTRACE, it is one of the machine's and may trace such a process, as it may
// the program itself a moment later; then what joins is harmless by what it is.
//
//test:slow it tries a race many times
func TestExecAttack(t *testing.T) {
	needsContainers(t)
	dir := t.TempDir()
	nsrun, attack := filepath.Join(dir, "nsrun"), filepath.Join(dir, "attack")
	buildAs(t, nsrun, ".")
	buildAs(t, attack, "./testdata/attack")
	before := digest(t, nsrun)
	for _, row := range []struct {
		name  string
		flags []string
	}{
		{"own ids", []string{"--cap-add=ALL"}},
		{"the machine's ids, of a volume's, in a user namespace", []string{"--cap-add=SYS_PTRACE", "-v", fixedDir(t) + ":/data"}},
		{"the machine's ids and SYS_PTRACE", []string{"--userns=host", "--cap-add=SYS_PTRACE"}},
		{"the machine's ids and every capability", []string{"--userns=host", "--cap-add=ALL", "--cap-drop=SYS_RESOURCE"}},
	} {
		t.Run(row.name, func(t *testing.T) { attacked(t, nsrun, attack, row.flags) })
	}
	if after := digest(t, nsrun); after != before {
		t.Errorf("nsrun's file has changed: %x, was %x", after, before)
	}
}

func digest(t *testing.T, file string) [sha256.Size]byte {
	data, err := os.ReadFile(file)
	must(t, err)
	return sha256.Sum256(data)
}

// attacked runs programs in a container that attacks them.
func attacked(t *testing.T, nsrun, attack string, flags []string) {
	// It meets more than half of them. On a busy host it meets fewer, and so gets more.
	const meetings, programsMax = 50, 1000
	dir := t.TempDir()
	root := filepath.Join(dir, "root")
	busybox(t, root)
	must(t, os.Link(attack, filepath.Join(root, "attack")))
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(nsrun, args...)
		cmd.Env = []string{"PATH=/bin:/usr/bin", "NSRUN_DIR=" + filepath.Join(dir, "state"), "HIDDEN=SECRET-OF-THE-MACHINE"}
		return cmd
	}
	args := append([]string{"run", "--name", "lair", "--rootfs", root}, flags...)
	args = append(args, "/attack")
	if slices.Contains(flags, "--userns=host") {
		args = append(args, "reaches")
	}
	lair := command(args...)
	// The container's own environment hasn't the secret: --env-host isn't given.
	said, err := os.Create(filepath.Join(dir, "said"))
	must(t, err)
	defer said.Close()
	lair.Stdout, lair.Stderr = said, said
	must(t, lair.Start())
	defer func() {
		lair.Process.Kill()
		lair.Wait()
	}()
	text := func() string { data, _ := os.ReadFile(said.Name()); return string(data) }
	if !within(30*time.Second, func() bool { return strings.Contains(text(), "waiting") }) {
		t.Fatalf("the attacker isn't there:\n%s", text())
	}
	var (
		begun atomic.Int64
		group sync.WaitGroup
	)
	for range 2 {
		group.Go(func() {
			for strings.Count(text(), "met\n") < meetings && begun.Add(1) <= programsMax {
				cmd := command("exec", "lair", "/bin/true")
				var out bytes.Buffer
				cmd.Stderr = &out
				timer := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() })
				err := cmd.Run()
				timer.Stop()
				if err != nil {
					t.Errorf("exec: %v: %s", err, out.String())
					return
				}
			}
		})
	}
	group.Wait()
	must(t, os.WriteFile(filepath.Join(root, "stop"), nil, 0o644))
	if !within(30*time.Second, func() bool { return strings.Contains(text(), "caught ") }) {
		t.Fatalf("the attacker doesn't end:\n%.3000s", text())
	}
	if strings.Contains(text(), "VIOLATION") {
		t.Errorf("the attacker got hold of something:\n%.5000s", text())
	}
	caught, got := 0, 0
	_, rest, _ := strings.Cut(text(), "caught ")
	if _, err := fmt.Sscanf("caught "+rest, "caught %d got %d", &caught, &got); err != nil || caught < 5 {
		t.Errorf("it met %d of %d processes before they were the program: no attack to speak of", caught, begun.Load())
	}
	t.Logf("%d execs, %d met in time, %d with something open", begun.Load(), caught, got)
}

package runtime

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"
)

// A script with CRLF line ends names an interpreter such as "/bin/sh\r", and the kernel only
// says "no such file or directory". The script is looked at after a program has ended with
// ExitNotFound, so a start that works costs nothing.

// lineEndHint says that program is such a script; empty if it isn't. read returns a file of the container.
func lineEndHint(program, workDir, searchPath string, read func(file string) ([]byte, error)) string {
	files := []string{program}
	if !strings.Contains(program, "/") {
		files = candidates(program, searchPath)
	} else if !path.IsAbs(program) {
		files[0] = path.Join("/", workDir, program)
	}
	for _, file := range files {
		data, err := read(path.Clean(file))
		if err == nil && data == nil {
			continue
		}
		first, _, _ := bytes.Cut(data, []byte("\n"))
		if !bytes.HasPrefix(first, []byte("#!")) || !bytes.HasSuffix(first, []byte("\r")) {
			return ""
		}
		return fmt.Sprintf(`%[1]s has CRLF line ends, so its #! line ends in a carriage return (CR, \r); convert the file: sed -i 's/\r$//' %[2]s`, file, path.Base(file))
	}
	return ""
}

// LineEndHint explains the exit code of a container whose program is a script with CRLF line
// ends; for all others it is empty.
func LineEndHint(r Record, code int) string {
	if code != ExitNotFound || len(r.Command) == 0 {
		return ""
	}
	return lineEndHint(r.Command[0], r.Details.WorkDir, env(r.Details.Env, "PATH"), func(file string) ([]byte, error) {
		return readStored(r, file)
	})
}

// LineEndHint is the same for a program that was run in the container.
func (t *Target) LineEndHint(p *ExecPlan, code int) string {
	if code != ExitNotFound {
		return ""
	}
	argv := p.Spec.Argv
	if len(argv) == 3 && argv[1] == "-c" { // a health check's shell
		argv = append(strings.Fields(argv[2]), argv[0])
	}
	return lineEndHint(argv[0], p.Spec.WorkDir, env(p.Env, "PATH"), func(file string) ([]byte, error) { return readIn(t.root, file) })
}

// readStored reads a file of a container that doesn't run, from the innermost volume that
// covers it or from its image. A file that isn't there is nil.
func readStored(r Record, file string) ([]byte, error) {
	source, rest, covered := "", "", -1
	for _, v := range r.Volumes {
		target := path.Clean(v.Target)
		if below, ok := strings.CutPrefix(file+"/", target+"/"); ok && len(target) > covered {
			source, rest, covered = v.Source, path.Join("/", v.SubPath, below), len(target)
		}
	}
	switch {
	case covered < 0 && len(r.Layers) > 0:
		return readLayers(r.Layers, file)
	case covered < 0:
		source, rest = r.RootFS, file
	case rest == "/": // the volume is the file
		source, rest = path.Split(source)
	}
	root, err := unix.Open(source, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(root)
	return readIn(root, rest)
}

// explainExit adds to the kernel's error where that misleads.
func (l *launch) explainExit(code int) {
	s := l.plan.Spec
	r := Record{Command: s.Argv, Layers: s.Layers, RootFS: s.RootFS, Volumes: s.Volumes, Details: l.plan.details()}
	if hint := LineEndHint(r, code); hint != "" {
		fmt.Fprintf(os.Stderr, "nsrun: run %s: %s\n", s.Name, hint)
	}
}

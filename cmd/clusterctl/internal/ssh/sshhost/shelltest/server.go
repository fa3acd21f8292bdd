package shelltest

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
)

// Server is a [sshhost.Runner] with its own /etc, /proc, /run, /usr and /var.
type Server struct {
	Env []string

	t    *testing.T
	root string
}

// New returns a server without files.
func New(t *testing.T) *Server {
	s := &Server{t: t, root: t.TempDir()}
	const tools = "awk base64 cat chmod date flock grep head ls mkdir mktemp mv readlink rm rmdir sed seq tail tr"
	for tool := range strings.FieldsSeq(tools) {
		path, err := exec.LookPath(tool)
		s.must(err)
		s.Link("/usr/bin/"+tool, path)
	}
	s.Write("/usr/bin/sync", "#!/bin/sh\n")
	s.Write("/run/calls", "")
	return s
}

func (s *Server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// Path returns where a file of the server is on this computer, and makes its directory.
func (s *Server) Path(file string) string {
	s.must(os.MkdirAll(filepath.Dir(s.root+file), 0o755))
	return s.root + file
}

// Write makes an executable file.
func (s *Server) Write(file, text string) { s.must(os.WriteFile(s.Path(file), []byte(text), 0o755)) }

// Link makes a symbolic link.
func (s *Server) Link(file, target string) { s.must(os.Symlink(target, s.Path(file))) }

// Read returns the text of a file; empty if there is none.
func (s *Server) Read(file string) string {
	text, _ := os.ReadFile(s.root + file)
	return strings.ReplaceAll(string(text), s.root, "")
}

// Program installs a script in /usr/bin. Its command lines appear in [Server.Calls].
func (s *Server) Program(name, script string) {
	s.Write("/usr/bin/"+name, "#!/bin/sh\n"+s.confine(`echo "`+name+` $*" >>/run/calls`+"\n"+script))
}

// Calls returns a line for each run of a program.
func (s *Server) Calls() string { return s.Read("/run/calls") }

func (s *Server) confine(script string) string {
	var pairs []string
	for _, dir := range []string{"/etc/", "/proc/", "/run/", "/usr/", "/var/"} {
		pairs = append(pairs, dir, s.root+dir)
	}
	return strings.NewReplacer(pairs...).Replace(script)
}

// Run implements [sshhost.Runner].
func (s *Server) Run(ctx context.Context, script string, stdin []byte) (string, error) {
	sh := exec.CommandContext(ctx, "/bin/sh", "-ec", s.confine(script))
	sh.Dir, sh.Stdin, sh.Env = s.root, bytes.NewReader(stdin), append([]string{"PATH=" + s.root + "/usr/bin"}, s.Env...)
	out, err := sh.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = &sshhost.ScriptError{Code: exit.ExitCode(), Stderr: string(exit.Stderr)}
	}
	return strings.TrimRight(strings.ReplaceAll(string(out), s.root, ""), "\n"), err
}

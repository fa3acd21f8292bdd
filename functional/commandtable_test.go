package functional

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
)

// typed is what people type, and what they must see.
type typed struct {
	// about says what holds; a row without it goes on with the one above.
	about string
	// line is for a shell that finds clusterctl, and the lab's first socket in $SOCKET.
	line string
	// within is how long it may be typed again until it shows that; 0: it must at once. What
	// must not be done twice gets a row of its own.
	within time.Duration
	code   int
	// sees is a regular expression for what is printed, errors too. A dot is any character,
	// the end of a line as well.
	sees string
}

// atOnce is for lines that are typed only once.
const atOnce = 0

// unpack writes the files of an archive into a new directory.
func (c *cluster) unpack(files string) string {
	c.Helper()
	dir := filepath.Join(c.TempDir(), "work") // so two versions of a directory have one origin
	if err := os.Mkdir(dir, 0o755); err != nil {
		c.Fatal(err)
	}
	for _, f := range txtar.Parse([]byte(files)).Files {
		path := filepath.Join(dir, f.Name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, f.Data, 0o644)); err != nil {
			c.Fatal(err)
		}
	}
	return dir
}

// types goes through a table in a directory with the files of an archive. One that is called
// functions is for the shell, which reads it first.
func (c *cluster) types(files string, rows []typed) {
	c.Helper()
	c.typesIn(c.unpack(files), rows)
}

// typesIn is types for a directory that stays the origin of its sets.
func (c *cluster) typesIn(dir string, rows []typed) {
	c.Helper()
	about := ""
	for _, row := range rows {
		if row.about != "" {
			about = row.about
		}
		sees := regexp.MustCompile("(?s)" + row.sees)
		begun := time.Now()
		code, out := c.shell(dir, row.line)
		for (code != row.code || !sees.MatchString(out)) && time.Since(begun) < row.within {
			c.backOff(begun)
			code, out = c.shell(dir, row.line)
		}
		if code != row.code || !sees.MatchString(out) {
			c.Errorf("%s\n$ %s\nwant exit code %d and %q, got %d:\n%s", about, row.line, row.code, row.sees, code, out)
		}
	}
}

// shell runs a line that uses clusterctl as people do.
func (c *cluster) shell(dir, line string) (code int, out string) {
	c.Helper()
	programs, err := filepath.Abs(bin)
	if err != nil {
		c.Fatal(err)
	}
	var both bytes.Buffer
	cmd := exec.CommandContext(c.Context(), "bash", "-c", line)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &both, &both
	cmd.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"), "CLUSTERD_LAB="+c.lab.Name(), "SOCKET="+c.lab.Socket("m1"), "BASH_ENV="+filepath.Join(dir, "functions"))
	var exit *exec.ExitError
	if err := cmd.Run(); err != nil && !errors.As(err, &exit) {
		c.Fatalf("%s: %v", line, err)
	}
	return cmd.ProcessState.ExitCode(), both.String()
}

package console

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// Step is what people type, and what they must see.
//
// It is an alias so that go vet lets the tables of other packages leave the names of the fields out.
type Step = struct {
	// About says what holds; a row without it goes on with the one above.
	About string
	// Line is for a shell that finds clusterctl, and the lab's first socket in $SOCKET.
	Line string
	// Within is how long it may be typed again until it shows that; 0: it must at once. What
	// must not be done twice gets a row of its own.
	Within time.Duration
	Code   int
	// Sees is a regular expression for what is printed, errors too. A dot is any character,
	// the end of a line as well.
	Sees string
}

// AtOnce is for lines that are typed only once.
const AtOnce = 0

// Unpack writes the files of an archive into a new directory.
func Unpack(c *cluster.Cluster, files string) string {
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

// Run goes through a table in a directory with the files of an archive. One that is called
// functions is for the shell, which reads it first.
func Run(c *cluster.Cluster, files string, rows []Step) {
	c.Helper()
	RunIn(c, Unpack(c, files), rows)
}

// RunIn is Run for a directory that stays the origin of its sets.
func RunIn(c *cluster.Cluster, dir string, rows []Step) {
	c.Helper()
	about := ""
	for _, row := range rows {
		if row.About != "" {
			about = row.About
		}
		sees := regexp.MustCompile("(?s)" + row.Sees)
		begun := time.Now()
		code, out := Shell(c, dir, row.Line)
		for (code != row.Code || !sees.MatchString(out)) && time.Since(begun) < row.Within {
			c.BackOff(begun)
			code, out = Shell(c, dir, row.Line)
		}
		if code != row.Code || !sees.MatchString(out) {
			c.Errorf("%s\n$ %s\nwant exit code %d and %q, got %d:\n%s", about, row.Line, row.Code, row.Sees, code, out)
		}
	}
}

// Shell runs a line that uses clusterctl as people do.
func Shell(c *cluster.Cluster, dir, line string) (code int, out string) {
	c.Helper()
	programs, err := filepath.Abs(cluster.Bin)
	if err != nil {
		c.Fatal(err)
	}
	var both bytes.Buffer
	cmd := exec.CommandContext(c.Context(), "bash", "-c", line)
	cmd.Dir = dir
	cmd.Stdout = &both
	cmd.Stderr = &both
	cmd.Env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"), "CLUSTERD_LAB="+c.Lab.Name(),
		"SOCKET="+c.Lab.Socket("m1"), "BASH_ENV="+filepath.Join(dir, "functions"))
	var exit *exec.ExitError
	if err := cmd.Run(); err != nil && !errors.As(err, &exit) {
		c.Fatalf("%s: %v", line, err)
	}
	return cmd.ProcessState.ExitCode(), both.String()
}

// Prints checks that a command's output has all the words, whatever its exit code.
func Prints(c *cluster.Cluster, words []string, args ...string) {
	c.Helper()
	r := c.Try(args...)
	for _, w := range words {
		if !strings.Contains(r.Stdout+r.Stderr, w) {
			c.Errorf("clusterctl %s: want it to say %q, got %v", strings.Join(args, " "), w, r)
		}
	}
}

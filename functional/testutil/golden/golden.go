package golden

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

var (
	update = flag.Bool("update", false, "rewrite testdata/messages.golden and other expected output")

	// Read at the start, because tests may change the directory and the environment.
	packageDir, _ = os.Getwd()
	tempDir       = filepath.Clean(os.TempDir())

	packageFile = sync.OnceValues(func() (*file, error) {
		selected := testing.Short() || flag.Lookup("test.run").Value.String()+flag.Lookup("test.skip").Value.String() != ""
		return open(filepath.Join(packageDir, "testdata", "messages.golden"), *update, *update && !selected)
	})
)

// Updating reports whether -update is given, for tests that keep other expected output.
func Updating() bool { return *update }

// Matches reports whether err has the pinned message. If not, it fails the test.
func Matches(t testing.TB, err error, pin string) bool {
	t.Helper()
	if err == nil {
		t.Errorf("no error, want %s", pin)
		return false
	}
	return matches(t, err.Error(), pin)
}

// Equal reports whether got is want, for tables that have both values and messages. The end of
// want may be "pin:" and a pin: then got must begin with the rest of want, and be the pinned message.
func Equal(t testing.TB, got, want string) bool {
	t.Helper()
	prefix, pin, pinned := strings.Cut(want, "pin:")
	if !pinned {
		return got == want
	}
	return strings.HasPrefix(got, prefix) && matches(t, got, pin)
}

func matches(t testing.TB, text, pin string) bool {
	t.Helper()
	test, _, _ := strings.Cut(t.Name(), "/")
	name, data, _ := strings.Cut(pin, " ")
	err := Check(test, name, text, strings.Fields(data))
	if err != nil {
		t.Error(err)
	}
	return err == nil
}

// Check compares text, which must mention all of data, with the message of that name in a test
// or script.
func Check(test, name, text string, data []string) error {
	f, err := packageFile()
	if err != nil {
		return err
	}
	return f.check(test+": "+name, text, data)
}

// file is a golden file: each key on a line, and below it the message, indented by a tab.
type file struct {
	path   string
	update bool

	mu       sync.Mutex
	messages map[string]string
	updated  map[string]bool // keys that this run has written
}

const header = "# Messages that the tests expect. Don't edit this file; run: make golden\n"

// open reads a golden file, unless it is to be written from scratch.
func open(path string, update, fromScratch bool) (*file, error) {
	f := &file{path: path, update: update, messages: map[string]string{}, updated: map[string]bool{}}
	content, err := os.ReadFile(path)
	if fromScratch || errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	key := ""
	for line := range strings.Lines(strings.TrimPrefix(string(content), header)) {
		if text, ok := strings.CutPrefix(line, "\t"); ok {
			f.messages[key] += text
		} else {
			key = strings.TrimSpace(line)
		}
	}
	return f, err
}

func (f *file) check(key, text string, data []string) error {
	got := ""
	for line := range strings.Lines(text) {
		got += mask(strings.TrimSuffix(line, "\n")) + "\n"
	}
	if got == "" || !Mentions(text, data) {
		return fmt.Errorf("%s: want a message that mentions all of %q, got %q", key, data, text)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch want, pinned := f.messages[key]; {
	case f.update && !f.updated[key]:
		f.messages[key], f.updated[key] = got, true
		return f.write()
	case !pinned:
		return fmt.Errorf("%s: not in %s; if this message is right, run make golden:\n%s", key, f.path, got)
	case got != want && f.update:
		return fmt.Errorf("%s: two messages have this name:\n%s%s", key, want, got)
	case got != want:
		return fmt.Errorf("%s: the message has changed; if that is intended, run make golden\n got: %swant: %s", key, got, want)
	}
	return nil
}

func (f *file) write() error {
	content := []byte(header)
	for _, key := range slices.Sorted(maps.Keys(f.messages)) {
		content = fmt.Appendf(content, "\n%s\n", key)
		for line := range strings.Lines(f.messages[key]) {
			content = fmt.Appendf(content, "\t%s", line)
		}
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(f.path, content, 0o644)
}

// Mentions reports whether text has all the words, and not only as parts of longer names or numbers.
func Mentions(text string, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool {
		return !regexp.MustCompile(`(^|\W)` + regexp.QuoteMeta(word) + `(\W|$)`).MatchString(text)
	})
}

type replacement struct {
	volatile *regexp.Regexp
	with     string
}

var masks = sync.OnceValue(func() []replacement {
	return []replacement{
		// The directory of a script or of T.TempDir, wherever that is.
		{regexp.MustCompile(`[\w.]*(/[^/\s:="]+)*/(go-test-script\d+/script-[\w.-]+|(Test|Fuzz)[^/\s]*\d/\d{3})\b`), "<tmp>"},
		{regexp.MustCompile(regexp.QuoteMeta(tempDir) + `/[\w.-]*\d{3,}|<tmp>/\.tmp/[\w.-]+`), "<tmp>"},
		{regexp.MustCompile(`-test-\d+`), "-test-<pid>"},
		{regexp.MustCompile(`(127\.0\.0\.1|localhost|\[::1\]):\d{4,5}\b`), "$1:<port>"},
		{regexp.MustCompile(`\b[0-9a-f]{12,}\b`), "<hex>"},
		{regexp.MustCompile(`\b\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d| UTC)?)?|\b\d\d:\d\d:\d\d\b`), "<time>"},
		{regexp.MustCompile(`\b(\d+h)?(\d+m)?\d+(\.\d+)?(s|ms|µs)\b`), "<duration>"},
	}
})

// mask replaces the parts of a line that differ from run to run.
func mask(line string) string {
	for _, m := range masks() {
		line = m.volatile.ReplaceAllString(line, m.with)
	}
	return line
}

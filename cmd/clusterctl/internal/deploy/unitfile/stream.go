package unitfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// AddName adds --name, for the file on standard input.
func AddName(cmd *cobra.Command) *string {
	return cmd.Flags().String("name", "", "name of the file on standard input, such as web.service; only with -")
}

// CheckName says whether a name for standard input has something to name.
func CheckName(verb, name string, args []string) error {
	if name == "" {
		return nil
	}
	if !slices.Contains(args, "-") {
		return cli.UsageError("%s: --name names the file on standard input, which isn't read; add -", verb)
	}
	if strings.Contains(name, "/") || strings.Contains(name, ".") && !unitdir.IsUnitFile(name) {
		return cli.UsageError("%s: --name=%s is not the name of a unit file; write one such as web.service or web.container", verb, name)
	}
	return nil
}

// How much standard input may bring, besides unit.FileMax for each unit.
const (
	streamBytesMax = 48 << 20
	streamUnitsMax = 20_000
)

// ReadStream takes apart what systemctl cat writes: each file after a line with its
// name, drop-ins after the unit they belong to. With a name it is one file.
func ReadStream(verb, name string, from io.Reader) ([]Source, error) {
	s := stream{named: name != ""}
	err := s.read(name, from)
	for i := 0; i < len(s.units) && err == nil; i++ {
		if err = s.units[i].withFiles(); err != nil { // relative to the current directory
			err = fmt.Errorf("%s: %w", s.units[i].Name, err)
		}
	}
	if err != nil {
		return nil, cli.UsageError("%s -: %v", verb, err)
	}
	return s.units, nil
}

// stream is standard input as far as it is read.
type stream struct {
	named   bool // by --name
	units   []Source
	text    []byte // of the last unit
	dropIns []streamDropIn
}

// streamDropIn is a drop-in in the text of the last unit.
type streamDropIn struct {
	file       string
	name, from int // the offsets of the line with its name, and of its text
}

func (s *stream) read(name string, from io.Reader) error {
	if s.named {
		if err := s.begin(name); err != nil {
			return err
		}
	}
	const limit = unit.FileMax + len("\r\n") // a blank line follows each file but the last
	lines := bufio.NewReaderSize(textfile.NewUnitReader(from), limit+1)
	for total := 0; ; {
		line, readErr := lines.ReadSlice('\n')
		if err := s.line(line); err != nil {
			return err
		}
		switch total += len(line); {
		case len(s.text) > limit:
			return s.tooLarge()
		case total > streamBytesMax:
			return fmt.Errorf("standard input has more than %d MiB; give the units in a directory", streamBytesMax>>20)
		case errors.Is(readErr, io.EOF) && (total == 0 || len(s.units) == 0):
			return errors.New("standard input is empty")
		case errors.Is(readErr, io.EOF):
			return s.finish()
		case readErr != nil:
			return readErr
		}
	}
}

func (s *stream) tooLarge() error {
	what := "standard input"
	if len(s.units) > 0 {
		what = string(s.units[len(s.units)-1].Name)
	}
	return fmt.Errorf("%s has more than the %d bytes that a unit file may have", what, unit.FileMax)
}

// line takes one line, with its end.
func (s *stream) line(line []byte) error {
	plain := bytes.TrimPrefix(line, []byte(textfile.Mark)) // each of the joined files may have one
	file, isName := bytes.CutPrefix(bytes.TrimRight(plain, " \t\r\n"), []byte("# "))
	if isName && !bytes.ContainsRune(file, ' ') {
		switch file := string(file); {
		case !s.named && unitdir.IsUnitFile(filepath.Base(file)):
			return s.begin(filepath.Base(file))
		case len(s.units) > 0 && strings.HasSuffix(file, ".conf") && unitdir.IsDropInDirectory(filepath.Base(filepath.Dir(file))):
			if len(s.text) > 0 { // otherwise it is a comment in the unit's first line
				s.dropIns = append(s.dropIns, streamDropIn{file, len(s.text), len(s.text) + len(plain)})
				line = plain
			}
		}
	}
	if n := len(s.dropIns); n > 0 && s.dropIns[n-1].from == len(s.text) {
		line = plain
	}
	if len(s.units) > 0 || len(bytes.TrimSpace(plain)) == 0 {
		s.text = append(s.text, line...)
		return nil
	}
	return errors.New("the file has no name; give it one: --name web.service, or write a line such as # web.service before each file")
}

// begin begins the next unit.
func (s *stream) begin(base string) error {
	if err := s.finish(); err != nil {
		return err
	}
	if len(s.units) == streamUnitsMax {
		return fmt.Errorf("standard input has more than %d units; give them in a directory", streamUnitsMax)
	}
	name, err := unitdir.UnitOf(base)
	if err != nil {
		return err
	}
	if !unitdir.IsUnitFile(base) {
		base = string(name) // --name web
	}
	s.units = append(s.units, Source{Name: name, Arg: base, File: base, path: true, Stdin: true})
	s.text, s.dropIns = s.text[:0], nil
	return nil
}

// finish gives the last unit its text, and checks its drop-ins as files of their own.
func (s *stream) finish() error {
	if len(s.units) == 0 {
		return nil
	}
	d := &s.units[len(s.units)-1]
	if d.Text = slices.Concat(bytes.TrimRight(s.text, "\n"), []byte("\n")); len(d.Text) > unit.FileMax {
		return s.tooLarge()
	}
	counted, line := 0, 1
	for i, in := range s.dropIns {
		end := len(s.text)
		if i+1 < len(s.dropIns) {
			end = s.dropIns[i+1].name
		}
		line, counted = line+unitdir.LineEnds(s.text[counted:in.from]), in.from
		d.Origin.AddDropIn(in.file, line, s.text[in.from:end])
		dir := filepath.Base(filepath.Dir(in.file))
		if unit.Name(strings.TrimSuffix(dir, ".d")).Type() == d.Name.Type() && !slices.Contains(slices.Concat(unitdir.DropInDirectories(d.File, d.Name)...), dir) {
			d.warn(unit.SyntaxError{File: in.file, What: "it is read as a drop-in of " + string(d.Name) + ", which it follows", Fix: "put each drop-in after its own unit"})
		}
	}
	return nil
}

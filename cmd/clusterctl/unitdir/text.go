package unitdir

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

const byteOrderMark = "\ufeff"

// Origin tells how a unit's text was put together. The zero Origin is that of a text from
// one file.
type Origin struct {
	// Broken are the syntax errors that the drop-ins have as files of their own.
	Broken []unit.Problem
	// Ignored are the files in the unit's drop-in directories that are not drop-ins.
	Ignored []string
	// Differs says that an instance, read from its template's file, has drop-ins that the
	// template has not.
	Differs bool

	parts []part
}

// part is a drop-in in a unit's text.
type part struct {
	file  string
	first int // its first line in the text
}

// AddDropIn records that a drop-in begins at a line of the text, and checks its syntax: in
// the joined text, a setting without a header would fall into the previous file's section.
func (o *Origin) AddDropIn(file string, first int, content []byte) {
	o.parts = append(o.parts, part{file, first})
	o.Broken = append(o.Broken, unit.CheckDropIn(file, content)...)
}

// At returns the drop-in that a line of the text comes from, and the line's number there.
// The file is empty for a line of the unit's own file.
func (o Origin) At(line int) (file string, there int) {
	for _, p := range slices.Backward(o.parts) {
		if line >= p.first {
			return p.file, line - p.first + 1
		}
	}
	return "", line
}

// Read returns the text of a unit: its file, or its template's, followed by the drop-ins
// beside that file. The error is fs.ErrNotExist only if that file doesn't exist.
func Read(file string, name unit.Name) ([]byte, Origin, error) {
	var origin Origin
	text, err := readFile(file)
	if err != nil {
		return nil, origin, err
	}
	found, err := findDropIns(file, name)
	if err != nil {
		return nil, origin, err
	}
	origin.Ignored = found.ignored
	if len(found.files) > 0 && !container.IsQuadlet(filepath.Base(file)) {
		if _, err := unit.Parse(file, text); err != nil {
			return text, origin, nil // reported when the text is checked; no drop-in unmasks an empty file
		}
	}
	lines := LineEnds(text)
	for _, dropIn := range found.files {
		content, err := readFile(dropIn)
		if errors.Is(err, fs.ErrNotExist) {
			err = cmp.Or(brokenLink(dropIn), errors.New(dropIn+" was removed while it was read"))
		}
		if err != nil {
			return nil, origin, err
		}
		// The last line end is counted again below: it may be a CR, which the LF completes.
		kept := bytes.TrimRight(text, "\n")
		from := len(bytes.TrimSuffix(kept, []byte("\r")))
		lines -= LineEnds(text[from:])
		text = fmt.Appendf(kept, "\n\n# %s\n", label(dropIn))
		lines += LineEnds(text[from:])
		origin.AddDropIn(dropIn, lines+1, content)
		text = append(text, bytes.TrimPrefix(content, []byte(byteOrderMark))...)
		lines += LineEnds(content)
		if len(text) > unit.FileMax {
			return nil, origin, fmt.Errorf("with its drop-ins up to %s it has %d bytes; a unit file has at most %d", dropIn, len(text), unit.FileMax)
		}
	}
	if template, ok := name.Template(); ok && isTemplateFile(file) {
		common, err := findDropIns(file, template)
		if err != nil {
			return nil, origin, err
		}
		origin.Differs = !slices.Equal(common.files, found.files)
	}
	return text, origin, nil
}

// label is how the comment before a drop-in names it.
func label(dropIn string) string {
	name := filepath.Join(filepath.Base(filepath.Dir(dropIn)), filepath.Base(dropIn))
	if strings.ContainsFunc(name, unicode.IsControl) {
		return strconv.Quote(name)
	}
	return name
}

// LineEnds counts the line ends in a text as systemd does: LF, CR LF, or CR.
func LineEnds(text []byte) int {
	return bytes.Count(text, []byte("\n")) + bytes.Count(text, []byte("\r")) - bytes.Count(text, []byte("\r\n"))
}

// readFile reads a regular file of at most unit.FileMax bytes. The result is not nil.
func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file; give the path of a unit file", path)
	}
	if info.Size() > unit.FileMax {
		return nil, fmt.Errorf("%s has %d bytes; a unit file has at most %d", path, info.Size(), unit.FileMax)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, unit.FileMax+1)) // it may grow, or be one of the kernel's
	if len(text) > unit.FileMax {
		return nil, fmt.Errorf("%s has more than the %d bytes that a unit file may have", path, unit.FileMax)
	}
	return text, err
}

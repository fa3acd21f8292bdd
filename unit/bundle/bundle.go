package bundle

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// How much may travel with one unit. What is larger belongs in an image or a volume.
const (
	SizeMax  = 512 << 10 // bytes of one file
	TotalMax = 8 << 20   // bytes of all
	CountMax = 1000      // files and directories
)

// Dir is where machines keep the files, in a directory for each text. It isn't below
// /run: many machines run no programs from there, and kernels before 6.3 can't map the
// ids of a container to files there. Nor is it among clusterd's own files, which no
// container may get: see run.CheckSource.
const Dir = "/var/lib/clusterd-files"

// DirOf is the directory for the text with this hash.
func DirOf(text unit.Hash) string { return path.Join(Dir, string(text)) }

// File is a file next to a unit file, or a directory.
type File struct {
	Path string      // from the unit file's directory: a/b, or . for the directory itself
	Mode fs.FileMode // permissions only
	Hash unit.Hash   // of its content; empty for a directory, and for a program
	// Image has the content of a program or a working directory, and Arch is the architecture that it
	// needs, or [AnyArch]. Both are empty for other files.
	Image, Arch string
}

// Compare is the order of files in a text. A path may be there twice: as a file, and as a program.
func Compare(a, b File) int {
	return cmp.Or(strings.Compare(a.Path, b.Path), strings.Compare(a.Image, b.Image))
}

// header comes before the lines of files, after a line end of its own: so it doesn't
// matter whether the user's text ended with one.
const header = "\n# These files come along, kept by clusterd:\n"

// prefix begins the line of a file, and none stands for the hash of a directory.
const prefix, none = "#  ", "-"

// Append returns the text with its files, which are in the order of [Compare].
// Without files it is the text.
func Append(text []byte, files []File) []byte {
	if len(files) == 0 {
		return text
	}
	all := append(bytes.Clone(text), header...)
	for _, f := range files {
		all = append(all, f.line()...)
	}
	return all
}

func (f File) line() string {
	hash, name := string(f.Hash), f.Path
	if hash == "" {
		hash = none
	}
	if odd := func(c rune) bool { return c <= ' ' || c >= 0x7f || c == '"' || c == '\\' }; strings.ContainsFunc(name, odd) {
		name = strconv.QuoteToASCII(name)
	}
	if f.IsProgram() {
		return fmt.Sprintf("%s%s %s %s\n", prefix, f.Image, f.Arch, name)
	}
	return fmt.Sprintf("%s%04o %s %s\n", prefix, f.Mode, hash, name)
}

// Cut takes a text apart into what Append was given. A text that it didn't make, or
// that was changed at its end, has no files.
func Cut(text []byte) (own []byte, files []File) {
	last := bytes.LastIndexByte(bytes.TrimSuffix(text, []byte("\n")), '\n')
	if !bytes.HasPrefix(text[last+1:], []byte(prefix)) {
		return text, nil // most texts, and it may be a long one
	}
	at := bytes.LastIndex(text, []byte(header))
	if at < 0 {
		return text, nil
	}
	var before File
	for line := range strings.Lines(string(text[at+len(header):])) {
		f, ok := parse(line)
		if !ok || Compare(f, before) <= 0 {
			return text, nil
		}
		before = f
		files = append(files, f)
	}
	return text[:at:at], files
}

// parse reads one line, written exactly as line does.
func parse(text string) (File, bool) {
	mode, rest, _ := strings.Cut(strings.TrimPrefix(text, prefix), " ")
	hash, name, _ := strings.Cut(strings.TrimSuffix(rest, "\n"), " ")
	if strings.HasPrefix(name, `"`) {
		name, _ = strconv.Unquote(name)
	}
	isValidName := fs.ValidPath(name) && !strings.Contains(name, "\x00")
	if IsProgramImage(mode) {
		f := File{Path: name, Image: mode, Arch: hash}
		return f, isValidName && isProgramLine(f.Image, f.Arch) && f.line() == text
	}
	bits, err := strconv.ParseUint(mode, 8, 9)
	if hash == none {
		hash = ""
	}
	f := File{Path: name, Mode: fs.FileMode(bits), Hash: unit.Hash(hash)}
	return f, err == nil && (hash == "" || isHash(hash)) && isValidName && f.line() == text
}

func isHash(s string) bool { return len(s) == 64 && strings.Trim(s, "0123456789abcdef") == "" }

// Stored are the hashes under which the contents of a text's files are stored, each
// once.
func Stored(text []byte) []unit.Hash {
	_, files := Cut(text)
	var all []unit.Hash
	seen := map[unit.Hash]bool{}
	for _, f := range files {
		if f.Hash != "" && !seen[f.Hash] {
			seen[f.Hash] = true
			all = append(all, f.Hash)
		}
	}
	return all
}

package edits

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"path"
	"syscall"
)

const (
	// FilesMax is how many files a query may have.
	FilesMax = 2000
	// bytesMax is how much a machine reads for one query. Beyond it, sizes and times decide.
	bytesMax = 64 << 20
)

// Query has the regular files of a directory.
type Query struct {
	Files []File `json:"files"`
}

// File is a file on the client's side.
type File struct {
	Name     string `json:"name"` // relative to the volume
	Bytes    int64  `json:"bytes"`
	Modified int64  `json:"modifiedUnixNanoseconds"`
}

// Answer has the files of a query that are older in the volume, or were never there.
type Answer struct {
	Older []Older `json:"older,omitempty"`
}

// Older is a file on the volume's side.
type Older struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256,omitempty"` // only if it may have the same content
}

// Compare answers a query about a volume's directory. It follows no link out of it.
func Compare(dir string, q Query) (a Answer, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return a, err
	}
	defer root.Close()
	left := int64(bytesMax)
	for _, f := range q.Files {
		// A file that a program has deleted has left its time in the nearest directory.
		at := path.Join(".", f.Name)
		info, err := root.Lstat(at)
		for err != nil && at != "." {
			at = path.Dir(at)
			info, err = root.Lstat(at)
		}
		if err != nil {
			return a, err
		}
		if info.ModTime().UnixNano() >= f.Modified {
			continue
		}
		older := Older{Name: f.Name}
		mayBeSame := at == f.Name && info.Mode().IsRegular() && info.Size() == f.Bytes
		if mayBeSame && f.Bytes <= left {
			left -= f.Bytes
			older.SHA256 = digest(root.OpenFile, at)
		}
		a.Older = append(a.Older, older)
	}
	return a, nil
}

// Differs says whether a local file has other content.
func (o Older) Differs(file string) bool {
	return o.SHA256 == "" || o.SHA256 != digest(os.OpenFile, file)
}

// digest is empty for a file that can't be read.
func digest(open func(string, int, os.FileMode) (*os.File, error), name string) string {
	f, err := open(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a pipe
	if err != nil {
		return ""
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, io.LimitReader(f, bytesMax)); err != nil {
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}

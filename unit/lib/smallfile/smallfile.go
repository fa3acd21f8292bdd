package smallfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// SizeMax is how many bytes such a file may have.
const SizeMax = 1 << 20

// Read is os.ReadFile for a file or pipe of at most SizeMax bytes. Its errors are of type
// *fs.PathError.
func Read(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, SizeMax+1))
	if err != nil {
		return nil, err
	}
	if len(content) > SizeMax {
		return nil, &fs.PathError{Op: "read", Path: name, Err: fmt.Errorf("it is larger than %d MiB, the limit for configuration, key and passphrase files", SizeMax>>20)}
	}
	return content, nil
}

// ReadText is [Read] for a text that a user may have saved with any editor: see [textfile.Decode].
func ReadText(name string) ([]byte, error) {
	content, err := Read(name)
	return textfile.Decode(content), err
}

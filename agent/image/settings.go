package image

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// eachLine calls do for every line of a settings file that says something. An
// error comes back with the line's place.
func eachLine(file string, data []byte, do func(number int, line string) error) error {
	data = textfile.Decode(data)
	number := 0
	// A CR alone ends a line, too: otherwise a comment at the top would be all of the file.
	for line := range strings.Lines(strings.ReplaceAll(strings.ReplaceAll(string(data), "\r\n", "\n"), "\r", "\n")) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		if strings.ContainsRune(line, 0) {
			return fmt.Errorf("%s:%d: a NUL byte, as in UTF-16 or binary data; give a text file in UTF-8", file, number)
		}
		if err := do(number, line); err != nil {
			return fmt.Errorf("%s:%d: %w", file, number, err)
		}
	}
	return nil
}

// setting reads Key=value.
func setting(line string, inSection bool, sections string) (key, value string, err error) {
	key, value, ok := strings.Cut(line, "=")
	key, value = strings.TrimSpace(key), strings.TrimSpace(value)
	switch {
	case !ok:
		err = fmt.Errorf("%q is neither [Section] nor Key=value", line)
	case !inSection:
		err = fmt.Errorf("%s= comes before any section; put %s above it", key, sections)
	case value == "":
		err = fmt.Errorf("%s= has no value; leave the line out", key)
	case value[0] == '"' || value[0] == '\'':
		err = fmt.Errorf("%s=%s has quotes; remove them", key, value)
	case strings.Contains(value, " #"):
		err = fmt.Errorf("%s=%s: a comment needs a line of its own", key, value)
	}
	return key, value, err
}

// SettingsFile is where a file of settings is: NSRUN_CONF names another
// directory for all of them.
func SettingsFile(path string) string {
	if dir := os.Getenv("NSRUN_CONF"); dir != "" {
		return filepath.Join(dir, filepath.Base(path))
	}
	return path
}

package model

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/compose"
)

// readRaw reads an env_file with format: raw, as docker run --env-file does. compose-go leaves
// that format to its caller.
func readRaw(r io.Reader, _ string, variables map[string]string, lookUp func(string) (string, bool)) error {
	text, err := io.ReadAll(r)
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		name, value, given := strings.Cut(strings.TrimLeft(strings.TrimRight(line, "\r\n"), " \t"), "=")
		if !given {
			value, given = lookUp(name)
		}
		if given && !strings.HasPrefix(name, "#") {
			variables[name] = value
		}
	}
	return err
}

var badEnvFile = regexp.MustCompile(`(?s)failed to read (.+?): (?:line (\d+): )?(unterminated quoted|unexpected character|key cannot|Invalid template|required variable \w+)`)

// envFileError explains an error in the syntax of an env file, and is nil for other errors.
// compose-go's own text quotes the line, which may be a password.
func (m *Model) envFileError(message string) error {
	found := badEnvFile.FindStringSubmatch(message)
	if found == nil {
		return nil
	}
	place := compose.Place{File: m.shortPaths(found[1])}
	place.Line, _ = strconv.Atoi(found[2])
	text, _ := os.ReadFile(found[1]) // only for a better message
	switch cause := found[3]; {
	case bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")):
		return fmt.Errorf("%s: it is in UTF-16; save it as UTF-8", place.File)
	case cause == "unterminated quoted": // its line is the file's last
		return fmt.Errorf("%s: a value begins with a quote that is not closed; close it", place.File)
	case cause == "Invalid template":
		return fmt.Errorf("%s: a value has a ${ that begins no variable; put the value in single quotes", place)
	case strings.HasPrefix(cause, "required"):
		return fmt.Errorf("%s: the %s is not set; set it above its use, or in the environment", place, cause)
	}
	return fmt.Errorf("%s: the line does not begin with a variable's name; write NAME=value, or # before a comment", place)
}

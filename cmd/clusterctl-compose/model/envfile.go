package model

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/dotenv"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/container/envfile"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// decodedFormat is the name under which compose-go knows [readDotEnv].
const decodedFormat = "decoded"

// readDotEnv reads an env file in compose's default format. compose-go alone reads only UTF-8.
func readDotEnv(r io.Reader, name string, variables map[string]string, lookUp func(string) (string, bool)) error {
	return dotenv.ParseWithFormat(textfile.NewReader(r), name, variables, lookUp, dotenv.DotEnv)
}

// withDotEnv is [cli.WithDotEnv] with [readDotEnv].
func withDotEnv(options *cli.ProjectOptions) error {
	variables, err := ReadEnvFiles(options.Environment, options.EnvFiles)
	if err == nil {
		options.Environment.Merge(variables)
	}
	return err
}

// ReadEnvFiles returns the variables of env files. Their values may refer to the environment.
func ReadEnvFiles(environment map[string]string, names []string) (map[string]string, error) {
	variables := map[string]string{}
	lookUp := func(name string) (string, bool) {
		value, isSet := environment[name]
		if !isSet {
			value, isSet = variables[name]
		}
		return value, isSet
	}
	for _, name := range names {
		path, _ := filepath.Abs(name) // that has worked for the project's directory
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("read env file: %w", err)
		}
		if err := readDotEnv(bytes.NewReader(content), path, variables, lookUp); err != nil {
			return nil, err
		}
	}
	return variables, nil
}

// readRaw reads an env_file with format: raw, as docker run --env-file does. compose-go leaves
// that format to its caller.
func readRaw(r io.Reader, file string, variables map[string]string, lookUp func(string) (string, bool)) error {
	text, err := io.ReadAll(textfile.NewReader(r))
	if err != nil {
		return err
	}
	entries, err := envfile.Docker(string(text))
	if err != nil {
		return placedError{fmt.Errorf("%s: %w", filepath.Base(file), err)}
	}
	for _, entry := range entries {
		name, value, given := strings.Cut(entry, "=")
		if !given {
			value, given = lookUp(name)
		}
		if given {
			variables[name] = value
		}
	}
	return nil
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
	switch cause := found[3]; {
	case cause == "unterminated quoted": // its line is the file's last
		return fmt.Errorf("%s: a value begins with a quote that is not closed; close it", place.File)
	case cause == "Invalid template":
		return fmt.Errorf("%s: a value has a ${ that begins no variable; put the value in single quotes", place)
	case strings.HasPrefix(cause, "required"):
		return fmt.Errorf("%s: the %s is not set; set it above its use, or in the environment", place, cause)
	}
	return fmt.Errorf("%s: the line does not begin with a variable's name; write NAME=value in UTF-8, or # before a comment", place)
}

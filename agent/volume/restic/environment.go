package restic

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/textfile"
)

const (
	repositoryVariable = "RESTIC_REPOSITORY"
	passwordVariable   = "RESTIC_PASSWORD"
)

// variables are those that name neither a command nor a file: restic runs as root.
func variables() []string {
	return []string{
		repositoryVariable, passwordVariable, "RESTIC_COMPRESSION", "RESTIC_PACK_SIZE",
		"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION",
	}
}

// sftpForm keeps options out of the user and the host, which become arguments of ssh.
const sftpForm = `^sftp:((\w[\w.-]*@)?\w[\w.-]*:|//(\w[\w.-]*@)?(\w[\w.-]*|\[[0-9a-fA-F:]+\])(:\d+)?/).`

// Parse reads lines of NAME=VALUE. A line may begin with "export", and a value may stand in
// quotes; nothing is expanded. Errors repeat no part of the text, which is secret.
func Parse(text []byte) (*Repository, error) {
	values := map[string]string{}
	for i, line := range strings.Split(string(textfile.Decode(text)), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, value, assigns := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		if name == "AWS_REGION" { // as providers' instructions have it; restic reads only the older name
			name = "AWS_DEFAULT_REGION"
		}
		if !assigns || !slices.Contains(variables(), name) || strings.ContainsRune(value, 0) {
			return nil, fmt.Errorf("line %d sets none of %s", i+1, strings.Join(variables(), ", "))
		}
		if n := len(value); n >= 2 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
			value = value[1 : n-1]
		} else if strings.Contains(value, " #") || strings.Contains(value, "\t#") {
			return nil, fmt.Errorf("line %d may end in a comment; put the comment on its own line, or the value in quotes", i+1)
		}
		values[name] = value
	}
	needed := []string{repositoryVariable, passwordVariable}
	switch location := values[repositoryVariable]; {
	case strings.HasPrefix(location, "s3:"): // without keys, restic would use the machine's own identity
		needed = append(needed, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
	case location != "" && location[0] != '/' && !regexp.MustCompile(sftpForm).MatchString(location):
		return nil, errors.New(repositoryVariable + " is none of /DIRECTORY, sftp:USER@HOST:PATH and s3:HOST/BUCKET")
	}
	for _, name := range needed {
		if values[name] == "" {
			return nil, fmt.Errorf("it lacks %s=", name)
		}
	}
	return &Repository{values: values}, nil
}

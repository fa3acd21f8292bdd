package model

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/sirupsen/logrus"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// Find completes a request with the files, env files and directory that docker compose would use
// here. If there is no file, the request gets only the name that the environment gives.
func Find(r compose.Request) (_ compose.Request, warned []string, _ error) {
	if list := os.Getenv("COMPOSE_ENV_FILES"); len(r.EnvFiles) == 0 && list != "" {
		r.EnvFiles = strings.Split(list, ",")
	}
	here, err := os.Getwd()
	if err != nil {
		return r, nil, err
	}
	logrus.SetOutput(io.Discard)
	logrus.StandardLogger().ReplaceHooks(logrus.LevelHooks{})
	m := &Model{Dir: here, files: []*file{{name: compose.UsualName}}} // for messages about env files
	o, err := cli.NewProjectOptions(r.Files, cli.WithWorkingDirectory(r.Dir), cli.WithResourceLoader(remote{}),
		cli.WithOsEnv, cli.WithEnvFiles(r.EnvFiles...), m.noteEnvFiles, withDotEnv, cli.WithConfigFileEnv)
	if err != nil {
		return r, nil, cmp.Or(m.envFileError(err.Error()), err)
	}
	searched, first := len(o.ConfigPaths) == 0, o.EnvFiles
	if err := errors.Join(cli.WithDefaultConfigPath(o), cli.WithEnvFiles(r.EnvFiles...)(o)); err != nil {
		return r, nil, err
	}
	if len(o.ConfigPaths) == 0 {
		r.Name = cmp.Or(r.Name, o.Environment[consts.ComposeProjectName])
		return r, nil, nil
	}
	if len(r.EnvFiles) == 0 { // the .env that has led to the files overrides the one beside them
		r.EnvFiles = slices.Compact(slices.Concat(o.EnvFiles, first))
	}
	r.Files = nil
	for _, file := range o.ConfigPaths {
		if file == "-" || (remote{}).Accept(file) {
			return r, nil, fmt.Errorf("%s: only files on this computer are read; save it as a file, and name that", file)
		}
		r.Files = append(r.Files, shortened(here, file))
	}
	if searched {
		warned = compose.Shadowed(filepath.Dir(r.Files[0]))
	}
	r.Dir, err = o.GetWorkingDir()
	return r, warned, err
}

// shortened is how messages name a file. A path upwards stays absolute, since the working directory
// may be behind a link.
func shortened(here, file string) string {
	if short, err := filepath.Rel(here, file); err == nil && filepath.IsLocal(short) {
		return short
	}
	return file
}

// enable adds the profiles of services that the user has named. compose-go's own function for that
// reads env files, whose paths are not resolved yet.
func (m *Model) enable(services []string) error {
	profiles := slices.Clone(m.Profiles)
	for _, name := range services {
		profiles = append(profiles, m.DisabledServices[name].Profiles...)
	}
	if len(profiles) == len(m.Profiles) {
		return nil
	}
	p, err := m.WithProfiles(profiles)
	if err != nil {
		return err
	}
	m.Project = p
	for _, name := range p.ServiceNames() {
		for other, dependency := range p.Services[name].DependsOn {
			if _, active := p.Services[other]; !active && dependency.Required {
				return fmt.Errorf("services.%s.depends_on: %s is no service of the chosen profiles; add its --profile", name, other)
			}
		}
	}
	return nil
}

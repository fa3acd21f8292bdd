package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// Model is a loaded project.
type Model struct {
	*types.Project
	Dir string // absolute
	// EnvFiles are the absolute paths of all files with variables, also those of other profiles.
	EnvFiles []string
	Warnings []string
	// Renamed says that the request or COMPOSE_PROJECT_NAME has given the name.
	Renamed bool

	files   []*file
	origins *origins
	traced  map[string]Text            // by the keys that lead to the text
	unset   map[string]bool            // the variables that were used without a value
	private map[string]map[string]bool // by service and variable
	configs map[string]bool            // those with a private value
}

// Load loads the files of a request. Each line of its error begins with a place. Only one Load
// may run at a time, since compose-go reports warnings to a global logger.
func Load(ctx context.Context, r compose.Request) (m *Model, err error) {
	if len(r.Files) == 0 {
		return nil, errors.New("no compose file is given")
	}
	m = &Model{unset: map[string]bool{}}
	if m.Dir, err = filepath.Abs(cmp.Or(r.Dir, filepath.Dir(r.Files[0]))); err != nil {
		return nil, err
	}
	for _, name := range r.Files {
		if err := m.index(name); err != nil {
			return nil, err
		}
	}
	if err := checkServiceCount(m.writtenServices()); err != nil {
		return nil, fmt.Errorf("%s: %w", r.Files[0], err)
	}
	m.origins = newOrigins()
	dotenv.RegisterFormat("raw", readRaw)
	dotenv.RegisterFormat(decodedFormat, readDotEnv)
	logrus.SetOutput(io.Discard)
	logrus.StandardLogger().ReplaceHooks(logrus.LevelHooks{logrus.WarnLevel: {warnings{m}}})
	err = m.load(ctx, r)
	if m.warnOfUnset(); err != nil {
		return m, m.explain(err)
	}
	slices.Sort(m.Warnings)
	m.Warnings = slices.Compact(m.Warnings)
	return m, nil
}

func (m *Model) load(ctx context.Context, r compose.Request) (err error) {
	defer func() { // compose-go asserts the types of some values that it has not validated
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a value has the wrong type: %v", cause)
		}
	}()
	options, err := cli.NewProjectOptions(r.Files, cli.WithName(r.Name), cli.WithWorkingDirectory(r.Dir),
		cli.WithOsEnv, cli.WithEnvFiles(r.EnvFiles...), m.noteEnvFiles, withDotEnv)
	if err != nil {
		return err
	}
	m.Renamed = givenName(options) != "" // before the loader sets the variable itself
	m.Project, err = loadProject(ctx, options, func(o *loader.Options) {
		o.ResolvePaths, o.SkipResolveEnvironment, o.SkipResolveLabels = false, true, true
		o.ResourceLoaders = append(o.ResourceLoaders, remote{})
		if o.Profiles = r.Profiles; len(r.Profiles) == 0 {
			o.Profiles = strings.Fields(strings.ReplaceAll(options.Environment[consts.ComposeProfiles], ",", " "))
		}
		m.origins.watch(o)
	})
	if err != nil {
		return err
	}
	m.collectTraces()
	if err := m.enable(r.Services); err != nil {
		return err
	}
	for _, s := range m.DisabledServices {
		for _, file := range s.EnvFiles {
			m.EnvFiles = append(m.EnvFiles, m.Abs(file.Path))
		}
	}
	if files := m.Environment[consts.ComposeFilePath]; files != "" && r.IsDirectory && !m.hasFiles(files) {
		const format = "%s: COMPOSE_FILE names other files than those that the directory gives; name its files on the command line, or use clusterctl compose up"
		return fmt.Errorf(format, m.files[0].name)
	}
	return m.resolve()
}

// hasFiles reports whether a value of COMPOSE_FILE names the files that were read.
func (m *Model) hasFiles(list string) bool {
	isSame := func(name string, f *file) bool { return filepath.Clean(name) == filepath.Base(f.name) }
	return slices.EqualFunc(filepath.SplitList(list), m.files, isSame)
}

// noteEnvFiles lists and checks the files whose variables are for interpolation.
func (m *Model) noteEnvFiles(options *cli.ProjectOptions) error {
	for _, name := range options.EnvFiles {
		path, _ := filepath.Abs(name) // that has worked for Dir
		m.EnvFiles = append(m.EnvFiles, path)
	}
	for _, f := range m.files {
		m.EnvFiles = append(m.EnvFiles, f.envFiles...)
	}
	return m.checkEnvFiles(m.EnvFiles, options.Environment)
}

// resolve reads the services' env files and label files, and sorts out the private values.
func (m *Model) resolve() (err error) {
	m.private, m.configs = map[string]map[string]bool{}, map[string]bool{}
	plain := map[[2]string]bool{}
	for name, s := range m.Services {
		for i := range s.EnvFiles {
			s.EnvFiles[i].Path = m.Abs(s.EnvFiles[i].Path)
			s.EnvFiles[i].Format = cmp.Or(s.EnvFiles[i].Format, decodedFormat)
			m.EnvFiles = append(m.EnvFiles, s.EnvFiles[i].Path)
		}
		for i := range s.LabelFiles {
			s.LabelFiles[i] = m.Abs(s.LabelFiles[i])
		}
		for _, variable := range m.origins.unmark(s.Environment, m.Environment) {
			plain[[2]string{name, variable}] = true
		}
	}
	if err := m.checkEnvFiles(m.EnvFiles, m.Environment); err != nil {
		return err
	}
	if m.Project, err = m.WithServicesEnvironmentResolved(true); err != nil {
		return err
	}
	if m.Project, err = m.WithServicesLabelsResolved(true); err != nil {
		return err
	}
	for name, s := range m.Services {
		m.private[name] = map[string]bool{}
		for variable, value := range s.Environment {
			m.private[name][variable] = value != nil && *value != "" && !plain[[2]string{name, variable}]
		}
	}
	for name, c := range m.Configs {
		c.Content, m.configs[name] = strings.CutSuffix(c.Content, mark)
		m.Configs[name] = c
	}
	return nil
}

// Abs returns where a path of the files is on this computer.
func (m *Model) Abs(path string) string {
	if path = paths.ExpandUser(path); filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(m.Dir, path)
}

// IsPrivate says whether the value of a service's variable comes from an env file or from the
// caller's environment, wholly or in part. An empty value is not private.
func (m *Model) IsPrivate(service, variable string) bool { return m.private[service][variable] }

// IsPrivateConfig is IsPrivate for the content of a config.
func (m *Model) IsPrivateConfig(name string) bool {
	return m.configs[name] || m.Configs[name].Environment != ""
}

// remote refuses files that are not on this computer: nobody has reviewed them with the project.
type remote struct{}

var _ loader.ResourceLoader = remote{}

func (remote) Accept(path string) bool {
	if _, err := os.Stat(path); err == nil {
		return false
	}
	return IsRemote(path)
}

func (remote) Dir(path string) string { return path }

func (remote) Load(_ context.Context, path string) (string, error) {
	return "", fmt.Errorf("%s is remote, and is not fetched; put a copy beside the compose file, and name that", path)
}

// IsRemote says whether a path is the address of a repository or a server.
func IsRemote(path string) bool {
	return strings.Contains(path, "://") || strings.HasPrefix(path, "git@") || strings.HasPrefix(path, "github.com/")
}

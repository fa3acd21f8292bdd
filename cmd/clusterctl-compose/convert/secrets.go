package convert

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/container/envfile"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/run"
)

// environment writes the variables into the unit, or into secrets if they are private.
func (s *service) environment() {
	var unset []string
	for _, name := range slices.Sorted(maps.Keys(s.Environment)) {
		at, value := s.at("environment", name), s.Environment[name]
		switch {
		case name == "" || strings.ContainsAny(name, " \t\r\n,="):
			s.p.warn(at, fmt.Sprintf("%q is left out, since it is not the name of a variable", name), "write NAME=value, without a blank before the =")
		case value == nil:
			unset = append(unset, name)
			s.p.warn(at, "the variable is not set, so it is left out", "set it in .env, or give it a value")
		case len(name)+len(*value)+len("=\x00") > envfile.VariableMax:
			s.p.fail(at, fmt.Sprintf("Linux takes no variable of more than %d KiB", envfile.VariableMax>>10), "pass it as a file, in secrets or configs")
		case s.p.IsPrivate(s.Name, name):
			s.flags(at, "secret="+s.p.secret(at, s.secretOf(name), []byte(*value))+",type=env,target="+name)
		default:
			s.flags(at, "env="+name+"="+*value)
		}
	}
	if len(unset) > 0 { // compose also removes the image's value
		s.flags(s.at("environment"), "annotation="+run.UnsetEnv+strings.Join(unset, ","))
	}
	s.warnOfHiddenTemplates()
}

// secretOf names the secret of a variable. Services that agree on its value share one.
func (s *service) secretOf(variable string) string {
	if s.p.disputed[variable] {
		return s.Name + "-env." + paths.Slug(variable)
	}
	return "env." + paths.Slug(variable)
}

func (p *project) disputedVariables() map[string]bool {
	values, disputed := map[string]string{}, map[string]bool{}
	for name, s := range p.Services {
		for variable, value := range s.Environment {
			if !p.IsPrivate(name, variable) {
				continue
			}
			if other, seen := values[variable]; seen && other != *value {
				disputed[variable] = true
			}
			values[variable] = *value
		}
	}
	return disputed
}

// secret adds a secret to the project, and returns its name in the cluster.
func (p *project) secret(at compose.Place, short string, text []byte) string {
	name, all := p.Name+"-"+short, &p.out.Needs.Secrets
	if i := slices.IndexFunc(*all, func(s compose.Secret) bool { return s.Name == name }); i < 0 {
		*all = append(*all, compose.Secret{Name: name, Text: text})
	} else if !bytes.Equal((*all)[i].Text, text) {
		p.fail(at, "two different values would be the secret "+name, "rename one of them")
	}
	return name
}

func (s *service) secretsAndConfigs() {
	for _, ref := range s.Secrets {
		use := types.FileReferenceConfig(ref)
		if use.Target = cmp.Or(use.Target, use.Source); !path.IsAbs(use.Target) {
			use.Target = "/run/secrets/" + use.Target
		}
		s.object("secrets", use, types.FileObjectConfig(s.p.Secrets[use.Source]), true)
	}
	for _, ref := range s.Configs {
		use := types.FileReferenceConfig(ref)
		use.Target = path.Join("/", cmp.Or(use.Target, use.Source))
		// Only a secret can have an owner of its own.
		s.object("configs", use, types.FileObjectConfig(s.p.Configs[use.Source]), s.p.IsPrivateConfig(use.Source) || use.UID != "" || use.GID != "")
	}
}

// object mounts a secret or a config.
func (s *service) object(kind string, use types.FileReferenceConfig, object types.FileObjectConfig, private bool) {
	at, defined := s.item(kind, use.Source), s.p.At(kind, use.Source)
	for _, key := range otherKeys(object, "name file environment content external") {
		s.p.noEffect(s.p.At(kind, use.Source, key), "")
	}
	if object.External {
		s.secretFile(at, object.Name, use)
		return
	}
	f := s.p.readObject(defined, object)
	if object.File != "" {
		private = private || paths.IsPrivate(s.p.Abs(object.File), f, s.p.withheld())
	}
	short := strings.TrimSuffix(kind, "s") + "." + paths.Slug(use.Source)
	if private && len(f.Content) > 0 { // a secret can't be empty
		s.secretFile(at, s.p.secret(defined, short, f.Content), use)
		return
	}
	if f.Path, f.Mode = "compose."+short, f.Mode|0o444; use.Mode != nil {
		f.Path, f.Mode = fmt.Sprintf("%s.%o", f.Path, *use.Mode), modeOf(*use.Mode)
	}
	s.p.files[f.Path] = f
	s.mounts.bind(at, "./"+f.Path, types.ServiceVolumeConfig{Target: use.Target, ReadOnly: true})
}

// readObject returns the content of a secret or a config.
func (p *project) readObject(defined compose.Place, object types.FileObjectConfig) compose.File {
	if _, set := p.Environment[object.Environment]; object.Environment != "" && object.Content == "" && !set {
		p.fail(defined, "the variable "+object.Environment+" is not set", "set it in .env")
	}
	if object.File == "" {
		return compose.File{Mode: 0o444, Content: []byte(object.Content)}
	}
	f, err := paths.ReadAs(p.Abs(object.File), object.File)
	if err != nil {
		what, fix := suggest.Split(err)
		p.fail(defined, what, fix)
	}
	return f
}

func (s *service) secretFile(at compose.Place, name string, use types.FileReferenceConfig) {
	options := []string{name, "target=" + use.Target}
	if use.UID != "" {
		options = append(options, "uid="+use.UID)
	}
	if use.GID != "" {
		options = append(options, "gid="+use.GID)
	}
	if use.Mode != nil {
		options = append(options, fmt.Sprintf("mode=%04o", modeOf(*use.Mode)))
	}
	s.flags(at, "secret="+strings.Join(options, ","))
}

func modeOf(mode types.FileMode) fs.FileMode { return fs.FileMode(mode).Perm() }

// withheld returns the files that have variables or secrets.
func (p *project) withheld() []string {
	files := append(slices.Clone(p.EnvFiles), p.Abs(".env"))
	for _, secret := range p.Secrets {
		if secret.File != "" {
			files = append(files, p.Abs(secret.File))
		}
	}
	return files
}

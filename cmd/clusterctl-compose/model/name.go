package model

import (
	"cmp"
	"path/filepath"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v4"
)

// projectName follows docker's order. It is empty if the files name the project.
func projectName(options *cli.ProjectOptions, details *types.ConfigDetails) (name string, overridesFiles bool) {
	if given := givenName(options); given != "" {
		return given, true
	}
	for _, f := range details.ConfigFiles {
		var top struct{ Name string }
		if err := yaml.Unmarshal(f.Content, &top); err == nil && top.Name != "" { // the loader reports an error
			return "", false
		}
	}
	name = filepath.Base(details.WorkingDir)
	if target, err := filepath.EvalSymlinks(details.WorkingDir); err == nil && filepath.Base(target) != name {
		logrus.Warnf("the project is named after the symbolic link %s; to choose its name, write name: in the file", name)
	}
	return loader.NormalizeProjectName(name), false
}

func givenName(options *cli.ProjectOptions) string {
	return cmp.Or(options.Name, options.Environment[consts.ComposeProjectName])
}

package unitfile

import (
	"path/filepath"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/app/rename"
	"github.com/clusterd/clusterd/unit/run"
)

// TakeBuilds separates the .build files from the units. In the units, the name of such a file
// is replaced by that of its image.
func TakeBuilds(sources []Source) (units []Source, builds []*builder.Build, _ error) {
	var errs []error
	tags, madeBy := map[string]string{}, map[run.Image]string{}
	for _, d := range sources {
		switch {
		case filepath.Ext(d.fileName()) != builder.Suffix || d.Stdin:
			units = append(units, d)
			continue
		case len(d.Origin.Broken) > 0:
			errs = append(errs, Check(d, true))
			continue
		}
		b, err := builder.Read(d.fileName(), d.Text, d.locate)
		if err != nil {
			errs = append(errs, cli.Failure(api.ExitUsage, "%v", err))
			continue
		}
		if b.Path = d.File; d.made != nil {
			b.Variables = d.made.Variables
		}
		ref, _ := run.ParseImage(b.Tag) // Read has checked it
		if other, twice := madeBy[ref]; twice {
			errs = append(errs, cli.UsageError("%s and %s both make the image %s; change one ImageTag=", other, d.File, b.Tag))
		}
		builds, tags[filepath.Base(d.fileName())], madeBy[ref] = append(builds, b), b.Tag, d.File
	}
	if len(builds) > 0 {
		for i := range units {
			units[i].Text = rename.Built(tags, units[i].Text)
		}
	}
	return units, builds, cli.JoinDistinct(errs)
}

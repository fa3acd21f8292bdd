package workflow

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/builder"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// localFiles is what the arguments have besides their units.
type localFiles struct {
	listing unitdir.Listing
	builds  []*builder.Build
}

// readFiles reads the arguments, and adds their units to the target. members lists the units that the
// application has in the cluster.
func (a *attempt) readFiles(ctx context.Context, members func() (api.Units, error)) (local localFiles, _ error) {
	paths, listing, err := a.env.List(a.p, "apply", a.options.Args, func(name unit.Name) bool {
		list, _ := members() // readCluster returns the error
		return slices.ContainsFunc(list.Units, func(u api.Unit) bool { return u.Name == name && u.Target != api.TargetGone })
	})
	if err != nil {
		return local, err
	}
	sources, err := filesToApply(paths, a.options.StdinName)
	if err != nil {
		return local, err
	}
	sources, builds, err := unitfile.TakeBuilds(sources)
	if err != nil {
		return local, err
	}
	if sources, err = a.env.Change("apply", sources); err != nil {
		return local, err
	}
	a.volumes.askAbout(a.target.Name, builds)
	if sources, err = a.volumes.cover(ctx, sources); err != nil {
		return local, fmt.Errorf("apply: %w", err)
	}
	if err := unit.Errors(slices.Concat(unitfile.OverlayProblems(sources)...)); err != nil { // of unchanged members, too
		return local, cli.Failure(api.ExitUsage, "%v", err)
	}
	unitfile.WarnOfFiles(a.p, sources, a.options.AllowUnknown)
	a.programs = unitfile.ProgramsOf(sources)
	a.sources = map[*deploy.Text]unitfile.Source{}
	var files []deploy.File
	for _, d := range sources {
		f := d.PlanFile()
		files = append(files, f)
		a.sources[f.Text] = d
	}
	a.target.Files, err = deploy.WithInstances(files)
	return localFiles{listing: listing, builds: builds}, err
}

// filesToApply reads the files, each unit's once. stdin is the name of the one on
// standard input, if it was given.
func filesToApply(paths []unitfile.Argument, stdin string) ([]unitfile.Source, error) {
	var files []unitfile.Source
	madeBy := map[unit.Name]string{}
	for _, path := range paths {
		found, err := path.ReadFiles("apply", stdin, "a directory or of a unit file")
		if err != nil {
			return nil, err
		}
		for _, d := range found {
			if other, twice := madeBy[d.Name]; twice {
				return nil, cli.UsageError("apply: %s and %s both make %s; keep one of them", other, d.File, d.Name)
			}
			madeBy[d.Name] = d.File
			files = append(files, d)
		}
	}
	return files, nil
}

// source is the local file of a step's unit; for an instance, its template's.
func (a *attempt) source(s deploy.Step) unitfile.Source {
	d := a.sources[s.Text]
	d.Name = s.Name
	return d
}

// locate makes an error about a unit name the user's file.
func (a *attempt) locate(err error) error {
	if err == nil {
		return nil
	}
	return a.env.Locate(err, a.sourcesByName())
}

func (a *attempt) sourcesByName() map[unit.Name]unitfile.Source {
	byName := map[unit.Name]unitfile.Source{}
	for _, d := range a.sources {
		byName[d.Name] = d
	}
	return byName
}

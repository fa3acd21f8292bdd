package composecmd

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

const insteadKey = "instead"

// ignore accepts flags of docker that ask for what happens anyway. They are separated by spaces,
// and written as name or name,n, with = at the end if they take a value.
func ignore(cmd *cobra.Command, specs string) (added []*pflag.Flag) {
	for spec := range strings.FieldsSeq(specs) {
		spec, takesValue := strings.CutSuffix(spec, "=")
		name, short, _ := strings.Cut(spec, ",")
		if takesValue {
			cmd.Flags().StringP(name, short, "", "")
		} else {
			cmd.Flags().BoolP(name, short, false, "")
		}
		f := cmd.Flags().Lookup(name)
		f.Hidden, added = true, append(added, f)
	}
	return added
}

// lack declares flags of docker, written as for ignore, that open refuses with advice.
func lack(cmd *cobra.Command, specs, instead string) {
	for _, f := range ignore(cmd, specs) {
		f.Annotations = map[string][]string{insteadKey: {instead}}
	}
}

// refuseLacking has an error for each lacking flag that was given, before or after the verb.
func refuseLacking(cmd *cobra.Command) error {
	var errs []error
	check := func(f *pflag.Flag) {
		if instead := f.Annotations[insteadKey]; instead != nil && f.Value.String() != f.DefValue {
			errs = append(errs, cli.UsageError("%sdocker's --%s is not supported; %s", cli.ErrorPrefix(cmd), f.Name, instead[0]))
		}
	}
	cmd.Parent().Flags().Visit(check)
	cmd.Flags().Visit(check)
	return cli.JoinDistinct(errs)
}

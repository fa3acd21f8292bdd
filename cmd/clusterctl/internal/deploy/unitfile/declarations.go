package unitfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

// AddDeclarationsFlag adds --declarations, for a command that converts without a cluster.
func (c *Compose) AddDeclarationsFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.declarationsFile, "declarations", "", "without a cluster, read what labels refer to from this file, the JSON of ingress declarations")
}

func readDeclarations(file string) (*declare.List, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var list declare.List
	if json.Unmarshal(textfile.Decode(text), &list) != nil || list.Declarations == nil {
		return nil, errors.New("it is not a list of declarations; write it with clusterctl ingress declarations --output json")
	}
	for i, d := range list.Declarations {
		earlier := declare.List{Declarations: list.Declarations[:i]}
		switch d, err = d.Canonical(); {
		case err != nil:
			return nil, err
		case d.Meaning == "":
			return nil, fmt.Errorf(`%s has no meaning; give it the field "meaning"`, d.Subject())
		case earlier.Meaning(d.Kind, d.Name) != "":
			return nil, fmt.Errorf("%s is declared twice; remove one of them", d.Subject())
		}
		list.Declarations[i] = d
	}
	return &list, nil
}

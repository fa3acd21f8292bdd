package output

import (
	"cmp"
	"fmt"
	"strings"
)

// Few joins the first words of a list.
func Few(words []string) string {
	const most = 5
	if len(words) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(words[:most], ","), len(words)-most)
	}
	return cmp.Or(strings.Join(words, ","), "-")
}

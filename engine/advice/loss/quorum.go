package loss

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement/majority"
	"github.com/clusterd/clusterd/unit"
)

// judgeQuorums adds the stores that would lose their majority. Of the other stores, it notes the
// members on the lost machines as dispensable, with the units that they require.
func (j *judgement) judgeQuorums(moved map[unit.Name]bool) {
	j.dispensable = map[unit.Name]string{}
	for _, q := range j.c.QuorumsOn(j.lost...) {
		var lost []unit.Name
		left := 0
		isInUse := false
		for _, m := range q.Members {
			isInUse = isInUse || j.c.Unit(m.Name).Launched
			startsElsewhere := moved[m.Name] && !j.Frozen
			if slices.Contains(j.lost, m.On) && !startsElsewhere {
				lost = append(lost, m.Name)
			} else if m.Serves {
				left++
			}
		}
		if len(lost) == 0 || !isInUse {
			continue
		}
		if left < majority.Of(len(q.Members)) {
			j.add(noMajority, q.Name)
			continue
		}
		for _, member := range lost {
			for _, name := range j.c.RestartsWith(member, false) {
				if name == member || isPartOfMember(name) {
					j.dispensable[name] = q.Name
				}
			}
		}
	}
}

// isPartOfMember says that a unit which a member requires is a volume, a pod or a network. Any other
// may be a service in its own right.
func isPartOfMember(name unit.Name) bool {
	_, isNetwork := name.Network()
	return isNetwork || unit.MakesVolume(name) || strings.HasSuffix(string(name), "-pod.service")
}

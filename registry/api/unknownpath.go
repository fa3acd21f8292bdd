package api

import "strings"

// explainNoSuchPath replaces the error for an unknown path. A client may be one release ahead of its server.
func (p *Problem) explainNoSuchPath() {
	if path, ok := strings.CutSuffix(p.Message, NoSuchPath); ok {
		p.ID = OlderClusterd
		p.Message = "the clusterd that answered is older than this program and doesn't know " + path + "; upgrade the control machines"
	}
}

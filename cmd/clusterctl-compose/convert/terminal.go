package convert

import "github.com/clusterd/clusterd/unit/run"

// terminal converts tty and stdin_open. With either, a shell waits for input instead of exiting.
func (s *service) terminal() {
	switch {
	case s.Tty:
		s.flags(s.at("tty"), "annotation="+run.OpenStdin)
		if _, given := s.Environment["TERM"]; !given {
			s.flags(s.at("tty"), "env=TERM=xterm")
		}
		s.p.warn(s.at("tty"), "the program's input stays open, but is not a terminal", "for one, use clusterctl compose exec or run")
	case s.StdinOpen:
		s.flags(s.at("stdin_open"), "annotation="+run.OpenStdin)
	}
}

// Command clusterd-notify delivers one notification, and exits. clusterd runs it; see package delivery.
//
// It is a program of its own so that clusterd can end a delivery that hangs: shoutrrr, which speaks
// to ntfy, Slack and Discord, takes no context. It runs as clusterd's user and in
// clusterd's sandbox, which allows no change of user.
package main

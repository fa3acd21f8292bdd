// Package webclient uses the web page: in Chromium, or as a member of a team over plain HTTP.
package webclient

// Package webcmd is the command web, which serves the page of package web.
package webcmd

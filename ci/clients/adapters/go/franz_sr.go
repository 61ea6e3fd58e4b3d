package main

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/sr"
)

// franzRegistry uses the schema registry at a URL, and returns what it has seen.
func franzRegistry(url string, _ *inbox) calls {
	options := []sr.ClientOpt{sr.URLs(url)}
	if login != nil {
		options = append(options, sr.BasicAuth(login.User, login.Password))
	}
	client := must(sr.NewClient(options...))
	return calls{"exercise": func(args) any { return exerciseRegistry(context.Background(), client) }}
}

func exerciseRegistry(ctx context.Context, client *sr.Client) map[string]any {
	const subject = "go-order"
	place := must(client.CreateSchema(ctx, "go/place", sr.Schema{Schema: `{"type": "fixed", "name": "Place", "size": 1}`}))
	order := func(more string) sr.Schema {
		return sr.Schema{
			Schema:     `{"type": "record", "name": "Order", "fields": [{"name": "to", "type": "Place"}` + more + `]}`,
			References: []sr.SchemaReference{{Name: "Place", Subject: place.Subject, Version: place.Version}},
		}
	}
	first := must(client.CreateSchema(ctx, subject, order("")))
	seen := map[string]any{"referrers": []string{must(client.SchemaReferences(ctx, place.Subject, 1))[0].Subject}}

	good, bad := order(`, {"name": "n", "type": "int", "default": 0}`), order(`, {"name": "m", "type": "int"}`)
	seen["compatible"] = []bool{
		must(client.CheckCompatibility(ctx, subject, -1, good)).Is,
		must(client.CheckCompatibility(ctx, subject, 1, bad)).Is,
	}
	must(client.CreateSchema(ctx, subject, good))
	var rejection *sr.ResponseError
	if _, err := client.CreateSchema(ctx, subject, bad); errors.As(err, &rejection) {
		seen["conflict"] = rejection.ErrorCode
	}
	seen["versions"] = must(client.SubjectVersions(ctx, subject))
	seen["lookup"] = must(client.LookupSchema(ctx, subject, must(client.SchemaByID(ctx, first.ID)))).ID == first.ID

	check(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, subject)[0].Err)
	seen["level"] = client.Compatibility(ctx, subject)[0].Level
	check(client.SetMode(ctx, sr.ModeReadOnly, subject)[0].Err)
	seen["mode"] = client.Mode(ctx, subject)[0].Mode
	check(client.ResetMode(ctx, subject)[0].Err)

	must(client.DeleteSubject(ctx, subject, sr.SoftDelete))
	seen["deleted"] = must(client.DeleteSubject(ctx, subject, sr.HardDelete))
	return seen
}

package functions

// WebhookKind declares weir.v1/webhook.
var WebhookKind = &ConnectorKind{
	Name: kindWebhook, Role: webhookRole, read: (*parsing).webhook, check: checkWebhook,
	Doc: "Verifies the events that a [webhook](../inputs.md#webhooks) receives, and passes them to a function. " +
		"`format` is `json`, `text` or `cloudevents`; `keyFormat` and the fields of other formats do not apply.",
	Uses: func(c Connector, d *Dependencies) { d.Add(UsesSecret, c.Webhook.Secret) },
}

// The signature schemes of webhooks.
const (
	SignatureStandard = "standard" // Standard Webhooks, in webhook-* or svix-* headers
	SignatureSvix     = "svix"     // the same as SignatureStandard
	SignatureGitHub   = "github"
	SignatureStripe   = "stripe"
)

// Webhook is an HTTP endpoint that passes events to a function (kind weir.v1/webhook).
type Webhook struct {
	ID     string   `json:"id"`
	Target TypeName `json:"target"`
	// Handler is a named handler of Target, or empty for the default one.
	Handler string `json:"handler,omitempty"`
	// Secret refers to one or more secrets, each on its own line.
	Secret string `json:"secret,omitempty"`
	// Signature is the sender's signature scheme. The default is SignatureStandard.
	Signature string `json:"signature,omitempty"`
	// Unsigned accepts requests without a signature.
	Unsigned bool `json:"unsigned,omitempty"`
	Decoding
}

// webhook reads the spec of weir.v1/webhook.
func (p *parsing) webhook(o *object) {
	w := Webhook{ID: o.id("name the webhook, such as payments")}
	w.Secret = o.field("secret").doc("A reference to one or more secrets, each on its own line.").secret()
	w.Decoding = decoding(o)
	w.Signature = o.field("signature").
		doc("The sender's scheme. Default: `standard`.", SignatureStandard, SignatureSvix, SignatureGitHub, SignatureStripe).text("")
	target := o.required("target", "set the function to invoke, such as shop/payment").doc("The function type, with an optional `#handler`.")
	w.Target, w.Handler = target.receiver()
	w.Unsigned = o.field("unsigned").doc("`true` accepts requests without a signature, and replaces `secret`.").flag(false)
	p.after(o, w.ID)
	o.done()
	p.job.Webhooks = append(p.job.Webhooks, w)
}

func checkWebhook(f *findings, path string, c Connector) {
	w := c.Webhook
	if err := checkName(w.ID); err != nil {
		f.add(path+".id", "", "webhook id %q: %v", w.ID, err)
	}
	checkType(f, path+".target", w.Target)
	emptyOrOneOf(f, path+".format", w.Format, FormatJSON, FormatText, FormatCloudEvents)
	checkDecoding(f, path, &w.Decoding)
	emptyOrOneOf(f, path+".signature", w.Signature, SignatureStandard, SignatureSvix, SignatureGitHub, SignatureStripe)
	if w.Unsigned && w.Signature != "" {
		f.add(path+".signature", "replace unsigned with a secret", "signature does not apply to an unsigned webhook")
	}
	if w.KeyFormat != "" {
		f.add(path+".keyFormat", "remove it", "keyFormat does not apply to webhooks")
	}
	if w.Key == "" && w.Format != FormatCloudEvents {
		f.add(path+".key", "add an expression, such as key: value.data.id", "key is missing")
	}
	switch {
	case w.Unsigned == (w.Secret != ""):
		f.add(path+".secret", "for the secret, "+useReference, "a webhook needs either secret or unsigned: true")
	case literal(w.Secret):
		f.add(path+".secret", useReference, "secret must be a reference, because the job is stored and shown by the API")
	}
}

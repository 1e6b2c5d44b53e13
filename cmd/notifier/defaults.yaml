# The default options and template for each type of service. Only .text contains untrusted input.
slack:
  type: slack
  options: {disableUnfurl: true} # otherwise Slack fetches an agent's links
  template:
    message: "{{ .title }}"
    slack:
      # Slack refuses a text of more than 3,000 characters.
      blocks: |
        {{ $text := .text | replace "&" "&amp;" | replace "<" "&lt;" | replace ">" "&gt;" | abbrev 3000 }}
        {{ $action := empty .link | ternary (printf "`%s`" .command) (printf "<%s|Open>" .link) }}
        [{"type": "section", "text": {"type": "mrkdwn", "verbatim": true, "text": {{ printf "*%s*\n%s" .title $action | toJson }}}},
         {"type": "section", "text": {"type": "plain_text", "text": {{ toJson $text }}}}]

webhook:
  type: webhook
  options: &webhook
    headers:
    - {name: Content-Type, value: application/json}
  template:
    webhook:
      NAME:
        method: POST
        body: '{{ omit . "serviceType" "recipient" | toJson }}'

# The engine's own service is for Office 365 connectors. It treats a Teams workflow's empty response as a failure.
teams:
  type: webhook
  options: *webhook
  template:
    webhook:
      NAME:
        method: POST
        # Unlike a TextBlock, a TextRun isn't Markdown.
        body: |
          {"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "content": {
            "type": "AdaptiveCard", "version": "1.2",
            {{ with .link }}"actions": [{"type": "Action.OpenUrl", "title": "Open", "url": {{ toJson . }}}],{{ end }}
            "body": [
              {"type": "TextBlock", "wrap": true, "weight": "Bolder", "text": {{ toJson .title }}},
              {{ if not .link }}{"type": "TextBlock", "wrap": true, "fontType": "Monospace", "text": {{ toJson .command }}},{{ end }}
              {"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": {{ toJson .text }}}]}]}}]}

email:
  type: email
  options: {}
  template:
    email:
      subject: "{{ .title }}"
      body: |
        {{ or .link .command }}

        > {{ replace "\n" "\n> " .text }}

# Without .text: PagerDuty passes the summary on to chats and phones, which each have their own markup.
pagerdutyv2:
  type: pagerdutyv2
  options: {}
  template:
    pagerdutyv2:
      summary: '{{ printf "%s. %s" .title (or .link .command) | abbrev 1024 }}'
      severity: '{{ get (dict "on-question" "warning" "on-decision" "info" "on-completed" "info") .trigger | default "error" }}'
      source: "{{ .namespace }}/{{ .name }}"
      class: "{{ .trigger }}"
      url: "{{ .link }}"

other:
  options: {}
  template:
    message: "{{ .title }}. {{ or .link .command }}"

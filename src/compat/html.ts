import { html, Markup } from '../verbs/assess/page/markup.ts';

/** Reports quote untrusted messages, so raw HTML, links and images are rendered as plain text. */
const asText = ({ raw }: { readonly raw: string }): string => html`${raw}`.text;

const STYLE = `
body { max-width: 60rem; margin: 2rem auto; padding: 0 1rem; font: 16px/1.5 system-ui, sans-serif; }
table { border-collapse: collapse; }
th, td { border: 1px solid #8886; padding: .3rem .6rem; text-align: left; vertical-align: top; }
pre { background: #8882; padding: 1rem; white-space: pre-wrap; overflow-wrap: anywhere; }
`;

/** Renders a Markdown report as one page that loads nothing else. */
export async function renderPage(report: string): Promise<string> {
  const { Marked } = await import('marked');
  const markdown = new Marked({ renderer: { html: asText, link: asText, image: asText } });
  const title = /^# (.*)/.exec(report)?.[1]?.replace(/\\(.)/g, '$1') ?? 'Report';
  return html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="color-scheme" content="light dark">
<title>${title}</title>
<style>${new Markup(STYLE)}</style>
</head>
<body>
${new Markup(markdown.parse(report, { async: false }))}</body>
</html>
`.text;
}

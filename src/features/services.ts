/** The services of the features, by their place among the core's (`node/services.ts`). A new one usually goes `last`. */

import { bulkService } from './bulk/service.ts';
import { chainsService } from './chains/service.ts';
import { expiryService } from './expiry/service.ts';
import { hubDocumentsService, siteDocumentsService } from './links/documents/service.ts';
import {
  hubMirrorsService,
  inheritanceService,
  linkRoutesService,
  linksService,
  linkTrafficService,
  siteMirrorService,
} from './links/service.ts';
import { messagesService } from './messages/service.ts';
import { pausesService } from './pauses/service.ts';
import { roundsService } from './rounds/service.ts';
import { scheduleSelectionsService, selectionsService } from './selections/service.ts';
import { exportsService } from './transfer/export/service.ts';
import { givenUpService } from './transfer/given-up/service.ts';
import { importsService } from './transfer/import/service.ts';

export const featureServices = {
  // The links stop after the agents, which may still need the other side.
  beforeHomes: [linksService, siteDocumentsService],
  beforeVariables: [linkRoutesService, siteMirrorService, inheritanceService],
  afterVariables: [hubMirrorsService],
  beforeWorkers: [selectionsService, bulkService],
  afterWorkers: [pausesService, chainsService, expiryService, messagesService],
  last: [
    scheduleSelectionsService,
    roundsService,
    exportsService,
    givenUpService,
    importsService,
    hubDocumentsService,
    linkTrafficService,
  ],
} as const;
